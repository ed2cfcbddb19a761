# Generated from docs/kubernetes-role.yaml by: SHARDWRIGHT_UPDATE_GOLDEN=1 scripts/test tests/golden
rules:
  - {"apiGroups": [""], "resources": ["services", "configmaps"], "verbs": ["get", "list", "create", "patch", "delete"]}
  - {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get", "create", "patch", "delete"]}
  - {"apiGroups": ["apps"], "resources": ["statefulsets"], "verbs": ["get", "list", "create", "patch", "delete"]}
  - {"apiGroups": ["policy"], "resources": ["poddisruptionbudgets"], "verbs": ["get", "list", "create", "patch", "delete"]}
  - {"apiGroups": ["networking.k8s.io"], "resources": ["networkpolicies"], "verbs": ["get", "list", "create", "patch", "delete"]}
  - {"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "patch", "delete"]}
  - {"apiGroups": [""], "resources": ["pods/portforward"], "verbs": ["get", "create"]}
  - {"apiGroups": [""], "resources": ["limitranges"], "verbs": ["list"]}
  - {"apiGroups": ["apps"], "resources": ["controllerrevisions"], "verbs": ["list"]}
  - {"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["list"]}
  - {"apiGroups": [""], "resources": ["pods/exec"], "verbs": ["get", "create"]}
  - {"apiGroups": [""], "resources": ["events"], "verbs": ["list"]}
  - {"apiGroups": [""], "resources": ["pods"], "verbs": ["watch"]}
  - {"apiGroups": [""], "resources": ["events"], "verbs": ["create"]}
  - {"apiGroups": [""], "resources": ["pods/log"], "verbs": ["get"]}
  - {"apiGroups": [""], "resources": ["persistentvolumeclaims"], "verbs": ["list", "get", "patch", "delete"]}
  - {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get", "create", "update"]}
