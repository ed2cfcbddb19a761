{{/* A name that may be a template. Takes root, path and name. Other values stay text: settings may contain braces. */}}
{{- define "shardwright.expand" -}}
{{- if contains "{{" .name -}}
  {{- $name := tpl .name .root | trim -}}
  {{- /* An empty field would get its default, which is another cluster or another certificate. */ -}}
  {{- if not (splitList "/" $name | first) -}}
    {{- fail (printf "the template in %s gives no name. Correct it: it sees .Release, .Chart and .Values of this chart, and only .Values.global of a parent" .path) -}}
  {{- end -}}
  {{- $name -}}
{{- else -}}
  {{- .name -}}
{{- end -}}
{{- end -}}

{{/*
The name of the cluster. An alias does not change the default: `helm template` can't tell a new release from one that has
its data under that name.
*/}}
{{- define "shardwright.cluster" -}}
{{- $name := include "shardwright.expand" (dict "root" . "path" "cluster.name" "name" (.Values.cluster.name | default .Release.Name)) -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$" $name) -}}
  {{- fail (printf "the cluster is named %q; wanted at most 40 letters, digits and -, a letter first. Set cluster.name" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* For parent charts, so its name is frozen: the Service for clients. Takes .Subcharts.ALIAS. */}}
{{- define "shardwright.serviceName" -}}
{{ include "shardwright.cluster" . }}
{{- end -}}

{{/* The name of the chart's objects. */}}
{{- define "shardwright.name" -}}
{{ include "shardwright.cluster" . }}-reconciler
{{- end -}}

{{/*
Fails if the release has this chart twice for one cluster. Helm would silently merge their objects.
A subchart can't see the values of another, but all share the map .Release. So each notes its cluster there.
*/}}
{{- define "shardwright.requireOwnCluster" -}}
{{- $cluster := include "shardwright.cluster" . -}}
{{- $key := print "shardwright/" $cluster -}}
{{- $own := .Template.BasePath | trimSuffix "/templates" | splitList "/charts/" | rest | join "." -}}
{{- $other := get .Release $key -}}
{{- if and $other (ne $other $own) -}}
  {{- fail (printf "%[1]s and %[2]s both name the cluster %[3]s, so they would share its servers; wanted a name for each. Set one of these:\n  %[1]s.cluster.name: \"{{ .Release.Name }}-%[4]s\"\n  %[2]s.cluster.name: \"{{ .Release.Name }}-%[5]s\"\nIf %[3]s runs already, all its keys stay under that name. Rename the one that may start empty" $own $other $cluster (regexReplaceAll "[._]" (lower $own) "-") (regexReplaceAll "[._]" (lower $other) "-")) -}}
{{- end -}}
{{- $_ := set .Release $key $own -}}
{{- end -}}

{{/* Expands the names of Secrets in a copy of the value cluster. Takes root and spec, which it changes. */}}
{{- define "shardwright.expandSecrets" -}}
{{- $owners := dict "security" .spec.security "tls" .spec.tls -}}
{{- range $name, $user := .spec.users }}{{ $_ := set $owners (print "users." $name) $user }}{{ end -}}
{{- $sources := dict "tls" .spec.tls -}}
{{- range $path, $owner := $owners -}}
  {{- range $field := list "password" "previous" "retired" "ca_password" -}}
    {{- if kindIs "map" $owner }}{{ $_ := set $sources (print $path "." $field) (get $owner $field) }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- range $path, $source := $sources -}}
  {{- with and (kindIs "map" $source) (get $source "secret") -}}
    {{- $_ := set $source "secret" (include "shardwright.expand" (dict "root" $.root "path" (print "cluster." $path ".secret") "name" .)) -}}
  {{- end -}}
{{- end -}}
{{- with .spec.kubernetes.imagePullSecrets -}}
  {{- $_ := set $.spec.kubernetes "imagePullSecrets" (include "shardwright.pullSecrets" (dict "root" $.root "names" .) | fromJsonArray) -}}
{{- end -}}
{{- end -}}

{{/* The expanded names of imagePullSecrets, as JSON. Takes root and names. */}}
{{- define "shardwright.pullSecrets" -}}
{{- $names := list -}}
{{- range .names -}}
  {{- $names = append $names (include "shardwright.expand" (dict "root" $.root "path" "imagePullSecrets" "name" .)) -}}
{{- end -}}
{{- toJson $names -}}
{{- end -}}

{{/* envFrom with the expanded names of its Secrets, as JSON. Takes root and sources. */}}
{{- define "shardwright.envFrom" -}}
{{- $sources := deepCopy .sources -}}
{{- range $source := $sources -}}
  {{- with ($source.secretRef).name -}}
    {{- $_ := set $source.secretRef "name" (include "shardwright.expand" (dict "root" $.root "path" "envFrom" "name" (toString .))) -}}
  {{- end -}}
{{- end -}}
{{- toJson $sources -}}
{{- end -}}
