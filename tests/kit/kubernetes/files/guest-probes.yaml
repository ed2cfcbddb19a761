# On a busy machine, a guest needs longer to start a command in a container than a probe may take. So its pods get TCP probes.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: guest-probes}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  matchConditions:
    - name: on-guest
      expression: has(object.spec.tolerations) && object.spec.tolerations.exists(t, has(t.key) && t.key == "guest")
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >
          ["startup", "liveness", "readiness"].map(name,
            JSONPatch{op: "remove", path: "/spec/containers/0/" + name + "Probe/exec"}) +
          ["startup", "liveness", "readiness"].map(name,
            JSONPatch{op: "add", path: "/spec/containers/0/" + name + "Probe/tcpSocket", value: {"port": "client"}})
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: guest-probes}
spec: {policyName: guest-probes}
