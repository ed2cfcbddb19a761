{{/*
The release's last revision from chart 0.5 or earlier, as long as Helm can roll back to any of them; else nothing.
Such a rollback runs none of our code, and the old reconciler fails its proof over users that it does not know.
*/}}
{{- define "shardwright.oldRevision" -}}
{{- with lookup "apps/v1" "Deployment" .Release.Namespace (include "shardwright.name" .) -}}
{{- $last := dig "metadata" "annotations" "shardwright/old-revision" (sub $.Release.Revision 1) . | int -}}
{{- $isKept := false -}}
{{- if $last -}}
{{- range (lookup "v1" "Secret" $.Release.Namespace "").items -}}
{{- $labels := .metadata.labels | default dict -}}
{{- if and (eq .type "helm.sh/release.v1") (eq (get $labels "name") $.Release.Name) (le (int $labels.version) $last) -}}
{{- $isKept = true -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if $isKept }}{{ $last }}{{ end -}}
{{- end -}}
{{- end -}}
