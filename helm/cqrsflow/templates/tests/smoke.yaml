{{- $roles := include "cqrsflow.roles" . | fromYaml }}
{{- $door := ternary "gateway" "api" (hasKey $roles "gateway") }}
{{- range $name, $role := $roles }}
{{- if and (eq $name $door) (hasKey $roles "api") $.Values.ops.existingSecret }}
# Sends a command over HTTP, and reads the result from SQL and from search.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "cqrsflow.fullname" $ }}-test
  labels:
    {{- include "cqrsflow.labels" $ | nindent 4 }}
    app.kubernetes.io/component: test
    {{- with $.Values.defaults.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    {{- with $.Values.defaults.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "cqrsflow.pod" $ | nindent 2 }}
  {{- with include "cqrsflow.placement" $.Values.defaults }}
  {{- . | trim | nindent 2 }}
  {{- end }}
  serviceAccountName: {{ include "cqrsflow.serviceAccount" $ }}
  restartPolicy: Never
  containers:
    - name: cqrsflow
      {{- include "cqrsflow.container" $ | nindent 6 }}
      args: [smoke, --server, "http://{{ include "cqrsflow.fullname" $ }}-{{ $name }}:{{ int $role.service.port }}"]
      env:
        - name: CQRSFLOW_TOKEN
          valueFrom:
            secretKeyRef: {name: {{ $.Values.ops.existingSecret | quote }}, key: {{ $.Values.ops.tokenKey | quote }}}
      resources: {{- toYaml $.Values.defaults.resources | nindent 8 }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        - {name: data, mountPath: /data}
  volumes:
    - name: tmp
      emptyDir: {sizeLimit: 16Mi}
    - name: data
      emptyDir: {sizeLimit: 16Mi}
{{- end }}
{{- end }}
