{{- /* A schema can't give hints, so it lets these values pass. Helm renders the last file first: keep this one last. */ -}}
{{- $mistakes := list -}}
{{- range $level, $hints := (.Files.Get "misplaced.json" | fromJson).hints -}}
  {{- $given := $.Values -}}
  {{- range splitList "." $level | compact }}{{ $given = get $given . | default dict }}{{ end -}}
  {{- range $name, $hint := $hints -}}
    {{- if hasKey $given $name -}}
      {{- $mistakes = printf "%s%s is not a value of this chart. Use %s" $level $name $hint | append $mistakes -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if kindIs "map" .Values.image -}}
  {{- $mistakes = append $mistakes "image is a map; wanted the name of shardwright's image. For the servers, use cluster.kubernetes.image" -}}
{{- end -}}
{{- range list "engine" "kubernetes" -}}
  {{- if not (hasKey ($.Values.cluster | default dict) .) }}{{ $mistakes = printf "cluster.%s is missing" . | append $mistakes }}{{ end -}}
{{- end -}}
{{- with $mistakes -}}
  {{- fail (printf "correct the values:\n- %s\nFor all values: shardwright explain helm. For those of Bitnami and redis-ha: shardwright explain helm-migration" (join "\n- " .)) -}}
{{- end -}}
