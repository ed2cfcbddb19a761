{{- $image := required "image is not set; wanted the image of shardwright. To build one: shardwright explain image" .Values.image -}}
{{- $oldRevision := include "shardwright.oldRevision" . -}}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "shardwright.metadata" . | nindent 2 }}
  annotations:
    shardwright/old-revision: {{ $oldRevision | default "0" | quote }}
spec:
  replicas: {{ ternary 0 1 .Values.paused }}
  # The old pod goes first, so that Helm waits for the proof of the new one. If both still run, a Lease lets one act.
  strategy: {type: Recreate}
  # No deadline: moving much data takes hours, and Helm would report a failure after ten minutes.
  progressDeadlineSeconds: 2147483647
  # Older revisions are of no use, because Helm deletes their ConfigMaps.
  revisionHistoryLimit: 0
  selector:
    matchLabels: {{- include "shardwright.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "shardwright.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "shardwright.name" . }}
      enableServiceLinks: false
      # With any other value, a deleted pod stays until its node confirms the end, and no new one starts. A dead node never
      # does. A live one still gives the process two seconds.
      terminationGracePeriodSeconds: 0
      {{- range $field := list "nodeSelector" "affinity" "tolerations" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- with .Values.podSecurityContext }}
      securityContext: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with include "shardwright.pullSecrets" (dict "root" . "names" .Values.imagePullSecrets) | fromJsonArray }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      containers:
        - name: reconciler
          image: {{ include "shardwright.image" (dict "root" . "image" $image) | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command: [shardwright]
          args:
            - reconcile
            - /etc/shardwright
            - --listen=:8080
            {{- if not (kindIs "invalid" .Values.keepOldPassword) }}{{/* --reuse-values may lack it, and that is not 0 */}}
            - --keep-old-password={{ int64 .Values.keepOldPassword }}
            {{- end }}
            - --interval={{ int64 .Values.interval }}
            {{- range .Values.allow }}
            - --allow={{ . }}
            {{- end }}
          workingDir: /tmp
          {{- with .Values.resources }}
          resources: {{ toJson . }}
          {{- end }}
          {{- $values := pick .Values "env" "envFrom" }}
          {{- with $oldRevision }}
          {{- $_ := set $values "env" (append ($values.env | default list) (dict "name" "SHARDWRIGHT_OLD_REVISION" "value" .)) }}
          {{- end }}
          {{- range $field := list "env" "envFrom" }}
          {{- with get $values $field }}
          {{ $field }}: {{ include "shardwright.withSecretNames" (dict "root" $ "items" .) }}
          {{- end }}
          {{- end }}
          ports:
            - {name: metrics, containerPort: 8080}
          # Ready means that the cluster is proved. That is what `helm --wait` waits for.
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 1
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            initialDelaySeconds: 10
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: spec, mountPath: /etc/shardwright, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- range .Values.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: spec
          configMap:
            name: {{ include "shardwright.specName" . }}
        - {name: tmp, emptyDir: {}}
        {{- range include "shardwright.withSecretNames" (dict "root" . "items" .Values.volumes) | fromJsonArray }}
        - {{ toJson . }}
        {{- end }}
