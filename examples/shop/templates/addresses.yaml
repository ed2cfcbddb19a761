# The application's pods get these variables with envFrom. A disabled alias is not in .Subcharts.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-addresses
data:
  {{- with .Subcharts.cache }}
  CACHE: {{ include "shardwright.serviceName" . }}:{{ include "shardwright.servicePort" . }}
  {{- end }}
  {{- with .Subcharts.queue }}
  QUEUE: {{ include "shardwright.serviceName" . }}:{{ include "shardwright.servicePort" . }}
  {{- end }}
  {{- with .Subcharts.sessions }}
  SESSIONS: {{ include "shardwright.serviceName" . }}:{{ include "shardwright.sentinelPort" . }}
  SESSIONS_PRIMARY: {{ include "shardwright.primaryName" . | quote }}
  {{- end }}
