# The rights that `shardwright` needs on Kubernetes. Bind them to the user, group or service account that deploys:
#
#   kubectl -n redis apply -f docs/kubernetes-role.yaml
#   kubectl -n redis create rolebinding shardwright --role=shardwright --user=ci
#   kubectl create clusterrolebinding shardwright --clusterrole=shardwright --user=ci
#
# You can narrow the rules with resourceNames. `helm template` shows how the chart does that for its reconciler.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: shardwright
rules:
  # One group a rule. Otherwise it grants pairs such as apps/secrets, which the admin of a namespace can't pass on.
  - apiGroups: [""]
    resources: [services, configmaps]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch, delete]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, patch, delete] # patch: an annotation makes the kubelet update changed passwords at once
  - apiGroups: [""]
    resources: [pods/portforward]
    verbs: [get, create]
  # Optional: to judge a default limit on memory before pods get it.
  - apiGroups: [""]
    resources: [limitranges]
    verbs: [list]
  # Optional: to see that new labels, or an undone change, need no restart.
  - apiGroups: [apps]
    resources: [controllerrevisions]
    verbs: [list]
  # Optional: to prove that the Service for clients has the members as its endpoints. Without it, a proof warns.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  # Optional: to try that Service from a pod, to take leaving pods out of it, and to wait until pods have changed files.
  # Without it, a deploy or a start can't see that a volume is older than another one, or damaged; and a restore
  # copies the keys one by one. A new CA in tls.secret needs it.
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [get, create]
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
  # For `shardwright reconcile`. Without it, `stop` can't see that a server was killed, and warns.
  - apiGroups: [""]
    resources: [pods]
    verbs: [watch]
  # Only for `shardwright reconcile`.
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
  # For `shardwright logs`, and to quote servers that do not come back after a restart.
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  # delete: for `remove --data delete_data=NAME`, and to replace members of dead nodes. get, patch: to enlarge and label.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, get, patch, delete]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
# Optional: zones are labels of nodes. Without it a deploy can't prove that members of a shard stand in different zones, and
# does not know which nodes are dead.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: shardwright
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, patch] # patch: only where cluster.yml has kubernetes.nodes
  # list: to check that volumes are not deleted with their claims. get, create, patch: for storage.provisioner or local.
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [list, get, create, patch]
  # get: to see which volumes are on a dead node. list: to notice released volumes with a new cluster's data.
  # create, patch: for kubernetes.storage.nfs or local.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list, create, patch]
  # To notice that a cluster of the same name has its data in another namespace. Without it, a first deploy warns.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list]
