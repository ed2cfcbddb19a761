{{/*
The names of the objects that the reconciler may change, by resource, as JSON. A resource that is missing has no limit:
the StatefulSets and pods that read a volume have random names, and the values do not name a shard that is leaving.
*/}}
{{- define "shardwright.ownNames" -}}
{{- $cluster := include "shardwright.cluster" . -}}
{{- $names := dict "poddisruptionbudgets" (list $cluster) -}}
{{- $_ := set $names "secrets" (list $cluster (print $cluster ".servers") (print $cluster "-sidecars") (print $cluster "-tls") (print $cluster ".password-history")) -}}
{{- $_ = set $names "configmaps" (list $cluster (print $cluster "-status") (print $cluster ".key-counts")) -}}
{{- $_ = set $names "networkpolicies" (list $cluster (print $cluster "-egress") (print $cluster ".trial")) -}}
{{- $_ = set $names "leases" (list (print $cluster "-deploy") (print $cluster "-reconciler")) -}}
{{- if has .Values.cluster.mode (list "sentinel" "standalone") -}}
  {{- $pods := list -}}
  {{- $claims := list -}}
  {{- $services := list $cluster (print $cluster "-nodes") (print $cluster "-outside") -}}
  {{- /* A primary, at most ten replicas, and the pod with only a Sentinel. Earlier values may have had more than these. */ -}}
  {{- range until 12 -}}
    {{- $pod := ternary (print $cluster "-sentinel-0") (printf "%s-server-%d" $cluster .) (eq . 11) -}}
    {{- $pods = append $pods $pod -}}
    {{- $claims = append $claims (print "data-" $pod) -}}
    {{- $services = concat $services (list $pod (print $pod "-outside")) -}}
  {{- end -}}
  {{- $names = merge $names (dict "pods" $pods "pods/portforward" $pods "pods/log" $pods "persistentvolumeclaims" $claims "services" $services) -}}
{{- end -}}
{{- toJson $names -}}
{{- end -}}

{{/* The rules for one resource. Takes apiGroups, resource, verbs and names; none: any object. */}}
{{- define "shardwright.rulesByName" -}}
{{- $rule := dict "apiGroups" .apiGroups "resources" (list .resource) -}}
{{- $named := list -}}
{{- $unnamed := list -}}
{{- range $verb := .verbs -}}
  {{- /* A list has the whole objects, so a limit on get would hide nothing. */ -}}
  {{- $readsAll := or (has $verb (list "list" "watch")) (and (eq $verb "get") (has "list" $.verbs)) -}}
  {{- /* RBAC knows the name of a new object only in a server-side apply. Records and locks are posted. */ -}}
  {{- $posts := and (eq $verb "create") (has $.resource (list "secrets" "configmaps" "leases")) -}}
  {{- if or $readsAll $posts (not $.names) -}}
    {{- $unnamed = append $unnamed $verb -}}
  {{- else -}}
    {{- $named = append $named $verb -}}
  {{- end -}}
{{- end -}}
{{- with $unnamed }}
- {{ merge (dict "verbs" .) $rule | toJson }}
{{- end }}
{{- with $named }}
- {{ merge (dict "verbs" . "resourceNames" $.names) $rule | toJson }}
{{- end }}
{{- end -}}

{{/* The rules of the reconciler: those of a deploy, narrowed to this cluster. */}}
{{- define "shardwright.rules" -}}
{{- $names := include "shardwright.ownNames" . | fromJson -}}
{{- $forwards := eq (.Values.cluster.kubernetes.access | default "direct") "port-forward" -}}
{{- if regexMatch ":0\\.[345]\\.0([-@]|$)" (toString .Values.image) -}}
  {{- fail (printf "image is %s, which can't work with this chart's rights. Set image to that of release %s" .Values.image .Chart.Version) -}}
{{- end -}}
{{- range $rule := (.Files.Get "role-rules.yaml" | fromYaml).rules -}}
  {{- range $resource := $rule.resources -}}
    {{- if or $forwards (ne $resource "pods/portforward") -}}
      {{- include "shardwright.rulesByName" (merge (dict "resource" $resource "names" (get $names $resource)) $rule) -}}
    {{- end -}}
  {{- end -}}
{{- end }}
- {apiGroups: [""], resources: [secrets], resourceNames: {{ include "shardwright.loginSecrets" . }}, verbs: [get]}
{{- end -}}
