{{- if .Values.networkPolicy.enabled }}
{{- $policy := .Values.networkPolicy }}
{{- $full := include "cqrsflow.fullname" . }}
# Denies all traffic to and from the pods of the release, unless a policy below allows it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $full }}-deny
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "cqrsflow.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $full }}-common
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "cqrsflow.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  {{- with $policy.opsFrom }}
  ingress:
    - from: {{- toYaml . | nindent 8 }}
      ports: [{protocol: TCP, port: ops}]
  {{- end }}
  egress:
    {{- include "cqrsflow.egress" . | nindent 4 }}
---
# Pods probe each other, so that a dead pod is removed from its consumer groups at once.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $full }}-members
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "cqrsflow.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{protocol: TCP, port: ops}]
      from: &members
        - podSelector:
            matchLabels:
              {{- include "cqrsflow.selector" . | nindent 14 }}
  egress:
    - ports: [{protocol: TCP, port: ops}]
      to: *members
{{- $providers := list }}
{{- range .Values.oidc.providers }}
{{- $providers = append $providers (regexFind ":[0-9]+$" (urlParse .issuer).host | trimPrefix ":" | default "443") }}
{{- end }}
{{- $roles := include "cqrsflow.roles" . | fromYaml }}
{{- range $name, $role := $roles }}
{{- $stores := include "cqrsflow.storeEgress" (dict "root" $ "needs" $role.needs) }}
{{- $smtp := and (has "identity" $role.needs) (regexFind "[0-9]+$" $.Values.identity.smtp.addr) }}
{{- $door := hasKey $roles "gateway" }}
{{- $public := or (eq $name "gateway") (not $door) $role.ingress.enabled $role.httpRoute.enabled (ne $role.service.type "ClusterIP") }}
{{- $verifies := and (has $name (list "gateway" "api")) $.Values.identity.issuer }}
{{- $foreign := and (has $name (list "gateway" "api" "identity")) $providers }}
{{- /* The roles to which this role sends HTTP requests, and the roles from which it receives them. */}}
{{- $asks := list }}
{{- if eq $name "gateway" }}{{ $asks = list "api" "identity" }}{{ else if and $verifies (not $.Values.identity.jwksURL) }}{{ $asks = list "identity" }}{{ end }}
{{- $asked := list "test" }}
{{- if and $door (ne $name "gateway") }}{{ $asked = append $asked "gateway" }}{{ end }}
{{- if eq $name "identity" }}{{ $asked = append $asked "api" }}{{ end }}
{{- if or $role.http $stores $smtp }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $full }}-{{ $name }}
  labels:
    {{- include "cqrsflow.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
spec:
  podSelector:
    matchLabels:
      {{- include "cqrsflow.selector" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $name }}
  policyTypes: [Ingress, Egress]
  {{- if $role.http }}
  ingress:
    - ports: [{protocol: TCP, port: http}]
      {{- if or $policy.httpFrom (not $public) }}
      from:
        {{- if $public }}
        {{- toYaml $policy.httpFrom | nindent 8 }}
        {{- end }}
        {{- range $peer := $asked }}
        - podSelector:
            matchLabels:
              {{- include "cqrsflow.selector" $ | nindent 14 }}
              app.kubernetes.io/component: {{ $peer }}
        {{- end }}
      {{- end }}
  {{- end }}
  {{- if or $stores $smtp $asks $verifies $foreign }}
  egress:
    {{- if $foreign }}
    - ports:
        {{- range $providers | uniq | sortAlpha }}
        - {protocol: TCP, port: {{ . }}}
        {{- end }}
    {{- end }}
    {{- if and $verifies $.Values.identity.jwksURL }}
    - ports: [{protocol: TCP, port: {{ regexFind ":[0-9]+$" (urlParse $.Values.identity.jwksURL).host | trimPrefix ":" | default "443" }}}]
    {{- end }}
    {{- if $asks }}
    - ports: [{protocol: TCP, port: http}]
      to:
        {{- range $backend := $asks }}
        - podSelector:
            matchLabels:
              {{- include "cqrsflow.selector" $ | nindent 14 }}
              app.kubernetes.io/component: {{ $backend }}
        {{- end }}
    {{- end }}
    {{- with $stores }}
    {{- . | trim | nindent 4 }}
    {{- end }}
    {{- with $smtp }}
    - ports: [{protocol: TCP, port: {{ . }}}]
      {{- with $policy.smtpTo }}
      to: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $full }}-test
  labels:
    {{- include "cqrsflow.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "cqrsflow.selector" . | nindent 6 }}
      app.kubernetes.io/component: test
  policyTypes: [Egress]
  egress:
    - ports: [{protocol: TCP, port: http}]
      to:
        - podSelector:
            matchLabels:
              {{- include "cqrsflow.selector" . | nindent 14 }}
{{- end }}
