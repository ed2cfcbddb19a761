{{/* The values under `global`, with the names that Bitnami's charts gave them. Other charts share them, so none is refused. */}}

{{/* The text at a path under `global`; empty if another chart has given it another shape. Takes root and path. */}}
{{- define "shardwright.global" -}}
{{- $value := .root.Values.global -}}
{{- range splitList "." .path }}{{ $value = and (kindIs "map" $value) (get $value .) }}{{ end -}}
{{- if kindIs "string" $value }}{{ trim $value }}{{ end -}}
{{- end -}}

{{/* An image with global.imageRegistry in place of its registry. Takes root and image. */}}
{{- define "shardwright.image" -}}
{{- $registry := include "shardwright.global" (dict "root" .root "path" "imageRegistry") | trimSuffix "/" -}}
{{- if or (not $registry) (hasPrefix (print $registry "/") .image) -}}
  {{- .image -}}
{{- else -}}
  {{- $host := regexFind "^([^/]*[.:][^/]*|localhost)/" .image -}}
  {{- $path := trimPrefix $host .image -}}
  {{- /* Only Docker Hub knows that redis is short for library/redis. */ -}}
  {{- if and (has $host (list "" "docker.io/")) (not (contains "/" $path)) }}{{ $path = print "library/" $path }}{{ end -}}
  {{- print $registry "/" $path -}}
{{- end -}}
{{- end -}}

{{/* The expanded names of global.imagePullSecrets and of these, as JSON. Takes root and names. */}}
{{- define "shardwright.pullSecrets" -}}
{{- $shared := (.root.Values.global).imagePullSecrets | default list -}}
{{- if not (kindIs "slice" $shared) }}{{ $shared = list $shared }}{{ end -}}
{{- $names := list -}}
{{- range $name := concat $shared (.names | default list) -}}
  {{- if kindIs "map" $name }}{{ $name = $name.name }}{{ end -}}
  {{- with $name -}}
    {{- $names = append $names (include "shardwright.expand" (dict "root" $.root "path" "imagePullSecrets" "name" (toString .))) -}}
  {{- end -}}
{{- end -}}
{{- $names | uniq | toJson -}}
{{- end -}}

{{/* The class for claims that name none. Bitnami's "-" stands for volumes without a class, which a spec can't ask for. */}}
{{- define "shardwright.globalClass" -}}
{{- $class := include "shardwright.global" (dict "root" . "path" "storageClass") -}}
{{- $class = $class | default (include "shardwright.global" (dict "root" . "path" "defaultStorageClass")) -}}
{{- if ne $class "-" }}{{ $class }}{{ end -}}
{{- end -}}

{{/* Gives that class to the servers' claims. Takes root and spec, which it changes. */}}
{{- define "shardwright.applyGlobalClass" -}}
{{- $spec := .spec -}}
{{- $class := include "shardwright.globalClass" .root -}}
{{- $storage := $spec.kubernetes.storage | default dict -}}
{{- $hasOwn := or (hasKey $storage "storageClassName") $storage.provisioner $storage.nfs $storage.local $storage.emptyDir -}}
{{- /* A cache with replicas that names no storage has no claims. A class would give it some. */ -}}
{{- $persistence := $spec.persistence | default dict -}}
{{- $persists := or (dig "aof" true $persistence) (dig "save" true $persistence) -}}
{{- $mode := $spec.mode | default "cluster" -}}
{{- $hasReplicas := and (ne $mode "standalone") (dig "replicas" 1 $spec) -}}
{{- $hasClaims := or $storage $persists (not $hasReplicas) -}}
{{- if and $class $hasClaims (not $hasOwn) -}}
  {{- /* Kubernetes can't change the class of a StatefulSet. Where nothing can be looked up, the reconciler says so. */ -}}
  {{- $name := print $spec.name (ternary "-shard-1" "-server" (eq $mode "cluster")) -}}
  {{- with ((lookup "apps/v1" "StatefulSet" .root.Release.Namespace $name).spec).volumeClaimTemplates -}}
    {{- $class = (first .).spec.storageClassName -}}
  {{- end -}}
  {{- with $class }}{{ $_ := set $spec.kubernetes "storage" (set $storage "storageClassName" .) }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* Applies all of them to a copy of the value cluster. Takes root and spec, which it changes. */}}
{{- define "shardwright.applyGlobals" -}}
{{- $pods := .spec.kubernetes -}}
{{- range $owner := list $pods .spec.exporter .spec.haproxy -}}
  {{- with and (kindIs "map" $owner) (get $owner "image") -}}
    {{- $_ := set $owner "image" (include "shardwright.image" (dict "root" $.root "image" .)) -}}
  {{- end -}}
{{- end -}}
{{- with include "shardwright.pullSecrets" (dict "root" .root "names" $pods.imagePullSecrets) | fromJsonArray -}}
  {{- $_ := set $pods "imagePullSecrets" . -}}
{{- end -}}
{{- $domain := include "shardwright.global" (dict "root" .root "path" "clusterDomain") | trimAll "." -}}
{{- if and $domain (not $pods.clusterDomain) -}}
  {{- $_ := set $pods "clusterDomain" $domain -}}
{{- end -}}
{{- $adapt := include "shardwright.global" (dict "root" .root "path" "compatibility.openshift.adaptSecurityContext") -}}
{{- $isOpenShift := .root.Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{{- if and (or (eq $adapt "force") (and (eq $adapt "auto") $isOpenShift)) (not (hasKey $pods "securityContext")) -}}
  {{- $_ := set $pods "securityContext" "none" -}}
{{- end -}}
{{- include "shardwright.applyGlobalClass" . -}}
{{- end -}}
