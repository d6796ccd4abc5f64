apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-peers
  replicas: {{ .Values.replicas }}
  ordinals:
    start: 1
  # No member is ready without a quorum, so they must start together. Updates still restart one at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "holdfast.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "holdfast.selector" . | nindent 8 }}
      annotations:
        checksum/config: {{ .Values.config | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      automountServiceAccountToken: false
      # The links of a release named holdfast would be HOLDFAST_* variables.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.spreadBy }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ quote . }}
              labelSelector:
                matchLabels: {{- include "holdfast.selector" $ | nindent 18 }}
      {{- end }}
      containers:
        - name: engine
          image: "{{ required "image.repository is required" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - serve
            - --config=/etc/holdfast/config/node.toml
            - --id=$(NODE_ID)
            - --data=/data/node
            - --listen={{ .Values.listenAddress }}:{{ .Values.ports.client }}
            - --peer-listen={{ .Values.listenAddress }}:{{ .Values.ports.peer }}
            - --cluster-name={{ .Release.Name }}.{{ .Release.Namespace }}
            - --cluster-key=/etc/holdfast/key/cluster.key
            {{- range $id := untilStep 1 (int (add1 .Values.replicas)) 1 }}
            - --peer={{ $id }}={{ $.Release.Name }}-{{ $id }}.{{ $.Release.Name }}-peers.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}:{{ $.Values.ports.peer }}
            {{- end }}
            {{- if .Values.insecure }}
            - --insecure
            {{- end }}
            {{- if .Values.secrets.tls }}
            - --tls-cert=/etc/holdfast/tls/tls.crt
            - --tls-key=/etc/holdfast/tls/tls.key
            {{- end }}
            {{- with .Values.backup }}
            {{- if .url }}
            - {{ printf "--set=backup.directory=%s/$(POD_NAME)" (trimSuffix "/" .url) | quote }}
            - {{ printf "--set=backup.interval=%s" .interval | quote }}
            - --set=backup.keep={{ int .keep }}
            {{- end }}
            {{- end }}
            - --log-format=json
          env:
            - name: NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          {{- with .Values.secrets.environment }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: client, containerPort: {{ .Values.ports.client }}}
            - {name: peer, containerPort: {{ .Values.ports.peer }}}
          # Opening a large data directory, or migrating it, may take minutes.
          startupProbe:
            httpGet: {path: /healthz, port: client, scheme: {{ include "holdfast.scheme" . }}}
            periodSeconds: 5
            failureThreshold: 360
          livenessProbe:
            httpGet: {path: /healthz, port: client, scheme: {{ include "holdfast.scheme" . }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: client, scheme: {{ include "holdfast.scheme" . }}}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/holdfast/config, readOnly: true}
            - {name: key, mountPath: /etc/holdfast/key, readOnly: true}
            {{- if .Values.secrets.tls }}
            - {name: tls, mountPath: /etc/holdfast/tls, readOnly: true}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          secret: {secretName: {{ .Release.Name }}-config, defaultMode: 0440}
        - name: key
          secret: {secretName: {{ required "secrets.clusterKey is required" .Values.secrets.clusterKey | quote }}, defaultMode: 0440}
        {{- with .Values.secrets.tls }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size | quote }}
