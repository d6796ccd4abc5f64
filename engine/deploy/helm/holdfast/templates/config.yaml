{{- $hasAuth := regexMatch `(?m)^\s*(\[+\s*auth\s*[\].]|auth\s*[.=])` .Values.config }}
{{- if eq $hasAuth .Values.insecure }}
{{- fail "either `config` must have an [auth] section (see `engine keys new`), or `insecure` must be true, but not both" }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-config
  labels: {{- include "holdfast.labels" . | nindent 4 }}
data:
  node.toml: {{ .Values.config | b64enc | quote }}
