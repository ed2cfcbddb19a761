{{- $pods := .Values.cluster.kubernetes -}}
{{- $labelsNodes := $pods.nodes -}}
{{- $makesClass := or ($pods.storage).provisioner ($pods.storage).local -}}
{{- $makesVolumes := or ($pods.storage).nfs ($pods.storage).local -}}
{{- if .Values.clusterRole -}}
{{- $name := printf "shardwright:%s:%s" .Release.Namespace (include "shardwright.cluster" .) -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels: {{- include "shardwright.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list{{ if $labelsNodes }}, patch{{ end }}]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [list{{ if $makesClass }}, get, create, patch{{ end }}]
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list{{ if $makesVolumes }}, create, patch{{ end }}]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels: {{- include "shardwright.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ include "shardwright.name" . }}
    namespace: {{ .Release.Namespace | quote }}
  {{- if (.Values.restore).from }}
  - kind: ServiceAccount
    name: {{ include "shardwright.restoreAccount" . | quote }}
    namespace: {{ .Release.Namespace | quote }}
  {{- end }}
{{- else if or $labelsNodes $makesClass $makesVolumes -}}
{{- fail "cluster.kubernetes has nodes, storage.provisioner, storage.nfs or storage.local, which need rights beyond the namespace. Set clusterRole: true, or name an existing class in storage.storageClassName" -}}
{{- end }}
