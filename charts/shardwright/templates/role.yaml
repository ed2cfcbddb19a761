apiVersion: v1
kind: ServiceAccount
metadata: {{- include "shardwright.metadata" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "shardwright.metadata" . | nindent 2 }}
{{ .Files.Get "role-rules.yaml" | fromYaml | toYaml }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "shardwright.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "shardwright.name" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "shardwright.name" . }}
    namespace: {{ .Release.Namespace | quote }}
  {{- if (.Values.restore).from }}
  - kind: ServiceAccount
    name: {{ include "shardwright.restoreAccount" . | quote }}
    namespace: {{ .Release.Namespace | quote }}
  {{- end }}
