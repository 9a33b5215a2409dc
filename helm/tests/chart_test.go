package cqrsflow_test

import (
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// extreme has values that enable every feature and push each value to its limit.
const extreme = `
fullnameOverride: a-name-that-is-much-longer-than-anybody-would-choose-it
prefix: shop.prod
image: {repository: registry.example:5000/cqrsflow, tag: "", digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef", pullSecrets: [reg]}
kafka:
  tls: {enabled: true, existingSecret: kafka-tls, certKey: tls.crt, keyKey: tls.key}
  sasl: {mechanism: oauthbearer, existingSecret: kafka-token}
postgres: {existingSecret: pg, port: 6432, caSecret: pg-ca}
elasticsearch: {urls: ["https://es-0:9243", "https://es-1"], existingSecret: es, caSecret: es-ca}
ops: {existingSecret: ops}
topics: {partitions: 1000, logPartitions: {order: 12}, replication: -1, commandRetention: -1s}
logLevel: debug
config: {processor: {batch_records: 100000, workers: 4}}
serviceAccount: {annotations: {a: b}}
defaults:
  replicas: 1000
  nodeSelector: {disk: ssd}
  tolerations: [{key: a, operator: Exists}]
  affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: k, operator: In, values: [v]}]}]}}}
  priorityClassName: high
  podAnnotations: {c: d}
  podLabels: {e: f}
  extraEnv: [{name: GOMEMLIMIT, value: 900MiB}]
  extraVolumes: [{name: routes, configMap: {name: shop-routes}}]
  extraVolumeMounts: [{name: routes, mountPath: /etc/routes, readOnly: true}]
  maxUnavailable: 10%
roles:
  command: {storage: {className: fast}, config: {processor: {workers: 8}}, kafka: {tls: {existingSecret: kafka-command}, sasl: {existingSecret: kafka-command}}}
  api:
    allowPlainHTTP: true
    service: {type: LoadBalancer, port: 8443, annotations: {g: h}}
    ingress: {enabled: true, className: nginx, annotations: {i: j}, hosts: [shop.example], tls: [{hosts: [shop.example], secretName: shop-tls}]}
    autoscaling: {type: hpa, maxReplicas: 1000}
  project: {autoscaling: {type: keda, prometheusURL: "http://p", maxReplicas: 1000, authenticationRef: kafka}}
  identity: {enabled: true, config: {identity: {hashing: 4}}}
  other: {kind: Deployment, needs: [kafka], http: true}
principals: {existingSecret: who}
console: {existingSecret: console}
policies: {mode: enforce, files: {shop.cedar: '@id("a") permit (principal, action, resource);'}, anonymousRoles: [clerk]}
identity:
  issuer: https://shop.example
  publicURL: https://shop.example
  existingSecret: users
  tokenKeysSecret: signing
  mailFrom: Shop <shop@example.com>
  mailLanguage: de
  mailTemplates: {files: {register.de.txt: "Grüße\n\n{{.Link}}\n"}}
  smtp: {addr: "mail:587", username: shop, existingSecret: smtp, encryption: tls, helo: shop.example, caSecret: ca}
networkPolicy:
  httpFrom: [{podSelector: {matchLabels: {app: nginx}}}]
  opsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  kafkaTo: [{ipBlock: {cidr: 10.0.0.0/8}}]
  postgresTo: [{ipBlock: {cidr: 10.0.0.0/8}}]
  elasticsearchTo: [{ipBlock: {cidr: 10.0.0.0/8}}]
  smtpTo: [{ipBlock: {cidr: 10.0.0.0/8}}]
  extraEgress: [{ports: [{port: 4317}]}]
monitoring:
  serviceMonitor: {enabled: true, labels: {release: prom}}
  rules: {enabled: true, labels: {release: prom}}
  dashboard: {enabled: true}
`

// users has the values that the role identity needs.
const users = `
principals: {existingSecret: pr}
roles: {identity: {enabled: true}}
identity:
  issuer: https://shop.example
  publicURL: https://shop.example
  existingSecret: us
  tokenKeysSecret: signing
  mailFrom: Shop <shop@example.com>
  smtp: {addr: "mail:25"}
`

// Kafka client credentials and a direct PostgreSQL URL (which bypasses the pooler) reach the pods, and the network
// policies allow both connections.
func TestManagedServers(t *testing.T) {
	objects := render(t, `
kafka: {sasl: {mechanism: oauthbearer, tokenURL: "https://login.example:8443/token", username: shop, existingSecret: client, scopes: [kafka]}}
postgres: {port: 6432, directURLKey: direct}`)
	const api = "shop-cqrsflow-api"
	want := map[string]any{
		"mechanism": "oauthbearer",
		"token_url": "https://login.example:8443/token",
		"username":  "shop",
		"scopes":    []any{"kafka"},
	}
	if got := settings(t, objects, api)["kafka"].(map[string]any)["sasl"]; !reflect.DeepEqual(got, want) {
		t.Errorf("%v, want %v", got, want)
	}

	env := find[appsv1.Deployment](t, objects, api).Spec.Template.Spec.Containers[0].Env
	for name, key := range map[string]string{
		"CQRSFLOW_KAFKA_SASL_PASSWORD": "password",
		"CQRSFLOW_POSTGRES_DIRECT_URL": "direct",
	} {
		if !slices.ContainsFunc(env, func(e corev1.EnvVar) bool {
			return e.Name == name && e.ValueFrom.SecretKeyRef.Key == key
		}) {
			t.Errorf("%s is not among %v", name, env)
		}
	}

	if !reaches(find[networkingv1.NetworkPolicy](t, objects, "shop-cqrsflow-common"), "8443", "") ||
		!reaches(find[networkingv1.NetworkPolicy](t, objects, api), "5432", "") {
		t.Error("the token endpoint or the server behind the pooler cannot be reached")
	}
}

// The role identity gets its settings, and its keys are mounted at the paths that the settings name.
func TestIdentity(t *testing.T) {
	objects := render(t, users)
	got := settings(t, objects, "shop-cqrsflow-identity")["identity"].(map[string]any)
	for key, want := range map[string]any{
		"issuer": "https://shop.example", "public_url": "https://shop.example",
		"token_keys": "/etc/cqrsflow/token-keys", "mail_from": "Shop <shop@example.com>",
	} {
		if got[key] != want {
			t.Errorf("%s is %v, want %v", key, got[key], want)
		}
	}

	if s := got["smtp"].(map[string]any); s["addr"] != "mail:25" || s["encryption"] != nil {
		t.Errorf("got the SMTP settings %v, want mail:25 with the default encryption", s)
	}

	spec := find[appsv1.Deployment](t, objects, "shop-cqrsflow-identity").Spec.Template.Spec
	if i := slices.IndexFunc(spec.Volumes, func(v corev1.Volume) bool {
		return v.Name == "token-keys" && v.Secret.SecretName == "signing"
	}); i < 0 {
		t.Errorf("the signing keys are not among %+v", spec.Volumes)
	}

	if i := slices.IndexFunc(spec.Containers[0].VolumeMounts, func(m corev1.VolumeMount) bool {
		return m.MountPath == got["token_keys"] && m.ReadOnly
	}); i < 0 {
		t.Errorf("the signing keys are not among %+v", spec.Containers[0].VolumeMounts)
	}

	find[corev1.Service](t, objects, "shop-cqrsflow-identity")
	// Other roles verify tokens with the public keys, which they fetch within the cluster by default.
	inside := map[string]any{
		"issuer":   "https://shop.example",
		"jwks_url": "http://shop-cqrsflow-identity:80/.well-known/jwks.json",
	}
	outside := map[string]any{"issuer": "https://shop.example", "jwks_url": "https://id.example:8443/keys"}
	elsewhere := render(t, users,
		"identity: {jwksURL: 'https://id.example:8443/keys'}\nroles: {identity: {enabled: false}}")
	for _, role := range []string{"gateway", "api"} {
		name := "shop-cqrsflow-" + role
		if got := settings(t, objects, name)["identity"]; !reflect.DeepEqual(got, inside) {
			t.Errorf("%s verifies tokens with %v, want %v", role, got, inside)
		}

		if got := settings(t, elsewhere, name)["identity"]; !reflect.DeepEqual(got, outside) {
			t.Errorf("%s verifies tokens with %v, want %v", role, got, outside)
		}

		if !reaches(find[networkingv1.NetworkPolicy](t, objects, name), "http", "identity") ||
			!reaches(find[networkingv1.NetworkPolicy](t, elsewhere, name), "8443", "") {
			t.Errorf("the network policy does not let %s fetch the public keys", role)
		}

		for _, v := range find[appsv1.Deployment](t, objects, name).Spec.Template.Spec.Volumes {
			if v.Name == "token-keys" {
				t.Errorf("%s could sign tokens", role)
			}
		}
	}

	if from := lets(t, objects, "shop-cqrsflow-identity"); !slices.Equal(from, []string{"test", "gateway", "api"}) {
		t.Errorf("the public keys can be fetched by %v", from)
	}
	if settings(t, objects, "shop-cqrsflow-project")["identity"] != nil {
		t.Error("the role project has settings of identity, too")
	}

	for _, o := range render(t) {
		if strings.Contains(o.name, "identity") {
			t.Errorf("%s exists, although its role is off", o)
		}
	}
}

// reaches reports whether a policy lets its pods connect to a port. If role is not empty, the rule must name that role.
func reaches(p *networkingv1.NetworkPolicy, port, role string) bool {
	return slices.ContainsFunc(p.Spec.Egress, func(r networkingv1.NetworkPolicyEgressRule) bool {
		return slices.ContainsFunc(r.Ports, func(x networkingv1.NetworkPolicyPort) bool {
			return x.Port.String() == port
		}) &&
			(role == "" || slices.ContainsFunc(r.To, func(x networkingv1.NetworkPolicyPeer) bool {
				return x.PodSelector.MatchLabels["app.kubernetes.io/component"] == role
			}))
	})
}

// lets returns the components from which a policy allows incoming traffic.
func lets(t *testing.T, objects []object, name string) (names []string) {
	t.Helper()
	for _, peer := range find[networkingv1.NetworkPolicy](t, objects, name).Spec.Ingress[0].From {
		names = append(names, peer.PodSelector.MatchLabels["app.kubernetes.io/component"])
	}

	return names
}

// The console runs in the gateway's pods, and only if it is turned on.
func TestConsole(t *testing.T) {
	for _, with := range []string{"", "console: {existingSecret: co}"} {
		for _, p := range pods(render(t, users, with)) {
			keys := slices.ContainsFunc(p.spec.Containers[0].Env, func(e corev1.EnvVar) bool {
				return e.Name == "CQRSFLOW_CONSOLE_KEYS" && e.ValueFrom.SecretKeyRef.Name == "co"
			})
			if keys != (with != "" && p.of.name == "shop-cqrsflow-gateway") {
				t.Errorf("%q: %s has the console's keys: %v", with, p.of, keys)
			}
		}
	}
}

// Roles that enforce policies get them as files, which they reload: changed policies do not replace pods.
func TestPolicies(t *testing.T) {
	const keys = "principals: {existingSecret: pr}\n"
	const shop = keys + `policies: {files: {shop.cedar: "permit (principal, action, resource);"}}`
	sums := map[string]bool{}
	for name, c := range map[string]struct{ values, from string }{
		"built in":    {keys, ""},
		"files":       {shop, "shop-cqrsflow-policies"},
		"other files": {strings.Replace(shop, "permit", "forbid", 1), "shop-cqrsflow-policies"},
		"a ConfigMap": {keys + "policies: {existingConfigMap: mine}", "mine"},
	} {
		t.Run(name, func(t *testing.T) {
			objects := render(t, c.values)
			for _, p := range pods(objects) {
				role := p.labels["app.kubernetes.io/component"]
				asks := slices.Contains([]string{"command", "api", "gateway", "react", "project", "migrate"}, role)
				from := c.from
				if role == "migrate" && from == "shop-cqrsflow-policies" {
					from = "shop-cqrsflow-migrate-policies"
				}

				i := slices.IndexFunc(p.spec.Volumes, func(v corev1.Volume) bool { return v.Name == "policies" })
				if (i >= 0) != (asks && from != "") || i >= 0 && p.spec.Volumes[i].ConfigMap.Name != from {
					t.Errorf("%s has the volumes %v", p.of, p.spec.Volumes)
				}
				if !p.role {
					continue
				}

				policy, _ := settings(t, objects, p.of.name)["policy"].(map[string]any)
				if (policy["mode"] == "enforce") != asks || (policy["dir"] == "/etc/cqrsflow/policies") != (i >= 0) {
					t.Errorf("%s has the policy settings %v", p.of, policy)
				}
				if strings.HasSuffix(name, "files") {
					sums[role+p.notes["checksum/config"]] = true
				}
			}

			if c.from == "shop-cqrsflow-policies" &&
				!strings.HasSuffix(find[corev1.ConfigMap](t, objects, c.from).Data["shop.cedar"],
					"(principal, action, resource);") {
				t.Error("the ConfigMap lacks the files")
			}
		})
	}

	if roles := len(load(t).Values["roles"].(map[string]any)) - 1; len(sums) != roles { // identity is off
		t.Errorf("changed policies restart pods: %v", sums)
	}
}

// The gateway is the only public entry point. It has the addresses of the roles behind it, and no other pod can reach
// these roles.
func TestGateway(t *testing.T) {
	for name, c := range map[string]struct {
		values string
		behind map[string]any
	}{
		"alone": {"", map[string]any{"api": "http://shop-cqrsflow-api:80"}},
		"with users": {
			users,
			map[string]any{"api": "http://shop-cqrsflow-api:80", "identity": "http://shop-cqrsflow-identity:80"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			objects := render(t, c.values)
			if got := settings(t, objects, "shop-cqrsflow-gateway")["gateway"]; !reflect.DeepEqual(got, c.behind) {
				t.Errorf("the gateway's settings are %v, want %v", got, c.behind)
			}

			if in := find[networkingv1.NetworkPolicy](t, objects, "shop-cqrsflow-gateway").Spec.Ingress; len(in) != 1 ||
				len(in[0].From) != 0 {
				t.Errorf("the gateway is not public: %+v", in)
			}

			from := func(objects []object) []string { return lets(t, objects, "shop-cqrsflow-api") }
			if got := from(objects); !slices.Equal(got, []string{"test", "gateway"}) {
				t.Errorf("the API lets in %v", got)
			}

			const withIngress = "roles: {api: {ingress: {enabled: true, hosts: [a], tls: [{hosts: [a]}]}}}"
			if got := from(render(t, c.values, withIngress)); len(got) != 0 {
				t.Errorf("an API with an Ingress lets in only %v", got)
			}

			if got := from(render(t, c.values, "roles: {gateway: {enabled: false}}")); len(got) != 0 {
				t.Errorf("an API without a gateway lets in only %v", got)
			}
		})
	}
}

// With any values, every rendered object matches its type, and every pod has the properties that the chart guarantees.
func TestEveryPod(t *testing.T) {
	for name, values := range map[string]string{"defaults": "", "extreme": extreme} {
		t.Run(name, func(t *testing.T) {
			for _, p := range pods(render(t, values)) {
				checkPod(t, p)
			}
		})
	}
}

func checkPod(t *testing.T, p pod) {
	t.Helper()
	s := p.spec
	if s.AutomountServiceAccountToken == nil || *s.AutomountServiceAccountToken {
		t.Errorf("%s mounts a service account token", p.of)
	}
	if s.EnableServiceLinks == nil || *s.EnableServiceLinks {
		t.Errorf("%s has the variables of other Services", p.of)
	}

	c := s.SecurityContext
	if c == nil || c.RunAsNonRoot == nil || !*c.RunAsNonRoot || c.RunAsUser == nil || *c.RunAsUser == 0 ||
		c.FSGroup == nil ||
		c.SeccompProfile == nil || c.SeccompProfile.Type != corev1.SeccompProfileTypeRuntimeDefault {
		t.Errorf("%s: the pod's security context is not restricted: %+v", p.of, c)
	}

	if s.HostNetwork || s.HostPID || s.HostIPC || p.role && len(s.Containers) != 1 || len(s.InitContainers) != 0 {
		t.Errorf("%s uses host namespaces, or does not have exactly one container", p.of)
	}

	for _, x := range s.Containers {
		checkContainer(t, p, x)
	}

	if p.role {
		checkRole(t, p)
	}
}

func checkContainer(t *testing.T, p pod, x corev1.Container) {
	t.Helper()
	s := p.spec
	sc := x.SecurityContext
	if sc == nil || *sc.AllowPrivilegeEscalation || *sc.Privileged || !*sc.ReadOnlyRootFilesystem ||
		!slices.Equal(sc.Capabilities.Drop, []corev1.Capability{"ALL"}) ||
		len(sc.Capabilities.Add) > 0 {
		t.Errorf("%s: the container's security context is not restricted: %+v", p.of, sc)
	}

	if x.Resources.Requests.Cpu().IsZero() || x.Resources.Limits.Memory().IsZero() {
		t.Errorf("%s has no resources", p.of)
	}

	volumes := map[string]corev1.Volume{"data": {}} // a persistent volume is not in the template
	for _, v := range s.Volumes {
		volumes[v.Name] = v
		if v.HostPath != nil || v.EmptyDir != nil && v.EmptyDir.SizeLimit == nil {
			t.Errorf("%s: the volume %s is a host path, or has no size limit", p.of, v.Name)
		}
	}

	var mounted []string
	for _, m := range x.VolumeMounts {
		if _, ok := volumes[m.Name]; !ok {
			t.Errorf("%s mounts %s, which does not exist", p.of, m.Name)
		}
		if !m.ReadOnly {
			mounted = append(mounted, m.MountPath)
		}
	}

	// These are the image's VOLUMEs. If nothing is mounted there, the runtime creates volumes on the node.
	slices.Sort(mounted)
	if !slices.Equal(mounted, []string{"/data", "/tmp"}) {
		t.Errorf("%s writes to %v", p.of, mounted)
	}

	for _, e := range x.Env {
		if e.Value != "" && !slices.Contains([]string{"GOMEMLIMIT", "CQRSFLOW_CONFIG", "PGSSLROOTCERT"}, e.Name) {
			t.Errorf("%s has %s in plain text", p.of, e.Name)
		}
	}
}

// The Jobs and the test pod use the placement in defaults. Other nodes may not admit these pods, and an install
// would then wait for them.
func TestPlacement(t *testing.T) {
	for _, p := range pods(render(t, extreme)) {
		if s := p.spec; s.NodeSelector["disk"] != "ssd" || len(s.Tolerations) != 1 || s.Affinity == nil ||
			s.PriorityClassName != "high" || p.notes["c"] != "d" || p.labels["e"] != "f" {
			t.Errorf("%s does not follow defaults: %v %v %+v", p.of, p.labels, p.notes, s)
		}
	}

	for _, p := range pods(render(t, "defaults: {priorityClassName: low}\nroles: {api: {priorityClassName: high}}")) {
		if high := p.labels["app.kubernetes.io/component"] == "api"; (p.spec.PriorityClassName == "high") != high {
			t.Errorf("%s has the priority %s", p.of, p.spec.PriorityClassName)
		}
	}
}

// Files that a role's settings name can be mounted for that role only.
func TestExtraVolumes(t *testing.T) {
	objects := render(t,
		`roles: {gateway: {config: {gateway: {routes: /etc/routes/routes.yaml}}, extraVolumes: [{name: routes, configMap: {name: shop-routes}}],
  extraVolumeMounts: [{name: routes, mountPath: /etc/routes, readOnly: true}]}}`)
	for _, p := range pods(objects) {
		volume := slices.ContainsFunc(p.spec.Volumes, func(v corev1.Volume) bool {
			return v.Name == "routes" && v.ConfigMap.Name == "shop-routes"
		})
		mount := slices.ContainsFunc(p.spec.Containers[0].VolumeMounts, func(m corev1.VolumeMount) bool {
			return m.MountPath == "/etc/routes"
		})
		if has := p.of.name == "shop-cqrsflow-gateway"; volume != has || mount != has {
			t.Errorf("%s: has volume %v, mounts it %v", p.of, volume, mount)
		}
	}
}

// Pods that connect to PostgreSQL trust the given authorities, through the variable that its drivers read.
func TestPostgresAuthorities(t *testing.T) {
	for _, p := range pods(render(t, "postgres: {caSecret: pg-ca, caKey: root.pem}")) {
		c := p.spec.Containers[0]
		needs := slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == "CQRSFLOW_POSTGRES_URL" })
		given := slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool {
			return e.Name == "PGSSLROOTCERT" && e.Value == "/etc/cqrsflow/postgres-ca/root.pem"
		}) &&
			slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool {
				return m.Name == "postgres-ca" && m.MountPath == "/etc/cqrsflow/postgres-ca"
			}) &&
			slices.ContainsFunc(p.spec.Volumes, func(v corev1.Volume) bool {
				return v.Name == "postgres-ca" && v.Secret.SecretName == "pg-ca"
			})
		if given != needs {
			t.Errorf("%s: connects to PostgreSQL %v, has its authorities %v", p.of, needs, given)
		}
	}
}

// checkRole checks the properties that only the pods of roles have.
func checkRole(t *testing.T, p pod) {
	t.Helper()
	s, x := p.spec, p.spec.Containers[0]
	if x.LivenessProbe.HTTPGet.Path != "/livez" || x.ReadinessProbe.HTTPGet.Path != "/readyz" ||
		x.StartupProbe.HTTPGet.Path != "/startupz" {
		t.Errorf("%s has the wrong probes", p.of)
	}

	if budget := x.StartupProbe.PeriodSeconds * x.StartupProbe.FailureThreshold; budget < 3600+300 {
		t.Errorf("%s is killed after starting for %d s, but may wait for servers for an hour", p.of, budget)
	}

	if len(s.TopologySpreadConstraints) != 2 ||
		s.TopologySpreadConstraints[0].LabelSelector.MatchLabels["app.kubernetes.io/component"] !=
			p.labels["app.kubernetes.io/component"] {
		t.Errorf("%s: got %+v, want constraints that spread the role's pods", p.of, s.TopologySpreadConstraints)
	}

	if p.notes["checksum/config"] == "" {
		t.Errorf("%s does not restart when its configuration changes", p.of)
	}
}

func TestCommand(t *testing.T) {
	objects := render(t)
	s := find[appsv1.StatefulSet](t, objects, "shop-cqrsflow-command")
	if *s.Spec.Replicas != 2 || len(s.Spec.VolumeClaimTemplates) != 1 ||
		s.Spec.VolumeClaimTemplates[0].Name != "data" ||
		s.Spec.ServiceName != "shop-cqrsflow-command-ops" ||
		s.Spec.PodManagementPolicy != appsv1.ParallelPodManagement {
		t.Errorf("unexpected StatefulSet: %+v", s.Spec)
	}

	env := s.Spec.Template.Spec.Containers[0].Env
	if i := slices.IndexFunc(env, func(e corev1.EnvVar) bool {
		return e.Name == "CQRSFLOW_PROCESSOR_INSTANCE"
	}); i < 0 || env[i].ValueFrom.FieldRef.FieldPath != "metadata.name" {
		t.Errorf("its name in the consumer group is not the pod's: %v", env)
	}

	if find[corev1.Service](t, objects, s.Spec.ServiceName).Spec.ClusterIP != "None" {
		t.Error("its Service is not headless")
	}
}

// Commands that run with `kubectl exec POD -- cqrsflow …` find the operations port, the API and, through the
// environment, the file with all other settings.
func TestCommandsInPods(t *testing.T) {
	objects := render(t, users)
	for _, p := range pods(objects) {
		if !p.role {
			continue
		}

		c := p.spec.Containers[0]
		if c.Name != "cqrsflow" {
			t.Errorf("%s: the container is %s", p.of, c.Name)
		}

		at := slices.IndexFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == "CQRSFLOW_CONFIG" })
		if at < 0 || !slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool {
			return m.MountPath+"/config.yaml" == c.Env[at].Value
		}) {
			t.Errorf("%s does not find its settings: %v", p.of, c.Env)
		}

		config := settings(t, objects, p.of.name)
		role := p.labels["app.kubernetes.io/component"]
		if config["ops"].(map[string]any)["url"] != "http://127.0.0.1:9080" ||
			(config["server"] == "http://127.0.0.1:8080") != (role == "gateway" || role == "api") {
			t.Errorf("%s: ops.url or server is wrong in the settings %v", p.of, config)
		}
	}
}

// settings returns the settings of a role, as the program reads them.
func settings(t *testing.T, objects []object, name string) (out map[string]any) {
	t.Helper()
	if err := yaml.UnmarshalStrict([]byte(find[corev1.ConfigMap](t, objects, name).Data["config.yaml"]),
		&out); err != nil {
		t.Fatal(err)
	}

	return out
}

// An old pod that has stopped at a new event keeps its partitions, and one that cannot read a new row keeps getting
// queries. With a surge of 1, these would wait until all other pods have been replaced in turn.
func TestAllPodsThatReadEventsAreReplacedAtOnce(t *testing.T) {
	objects := render(t)
	for role, want := range map[string]string{"project": "100%", "react": "100%", "api": "100%", "gateway": "1"} {
		spec := find[appsv1.Deployment](t, objects, "shop-cqrsflow-"+role).Spec
		if surge := spec.Strategy.RollingUpdate.MaxSurge.String(); surge != want {
			t.Errorf("%s has maxSurge %s, want %s", role, surge, want)
		}
	}
}

func TestOthersAreDeployments(t *testing.T) {
	objects := render(t)
	for _, role := range []string{"api", "project", "react"} {
		name := "shop-cqrsflow-" + role
		d := find[appsv1.Deployment](t, objects, name)
		if *d.Spec.Replicas != 2 || d.Spec.Strategy.RollingUpdate.MaxUnavailable.IntValue() != 0 {
			t.Errorf("%s: got %+v, want 2 replicas and maxUnavailable 0", name, d.Spec)
		}

		config := settings(t, objects, name)
		if config["processor"] != nil || !slices.Equal(config["roles"].([]any), []any{role}) ||
			config["start_wait"] != "3600s" {
			t.Errorf("%s: got %v, want only this role, start_wait 3600s and no processor settings", name, config)
		}

		if b := find[policyv1.PodDisruptionBudget](t, objects, name); b.Spec.MaxUnavailable.IntValue() != 1 {
			t.Errorf("%s: got %+v, want maxUnavailable 1", name, b.Spec)
		}
	}

	if s := find[corev1.Service](t, objects, "shop-cqrsflow-api"); s.Spec.Ports[0].Port != 80 ||
		s.Spec.Ports[0].TargetPort.String() != "http" {
		t.Errorf("got %+v, want port 80 with the target port http", s.Spec)
	}

	if count[networkingv1.Ingress](objects)+count[autoscalingv2.HorizontalPodAutoscaler](objects)+
		count[scaledObject](objects)+count[serviceMonitor](objects) > 0 {
		t.Error("an Ingress, an autoscaler or a ServiceMonitor exists by default")
	}
}

// A new role only needs a new key in the values.
func TestRolesAreData(t *testing.T) {
	objects := render(t,
		"roles: {other: {kind: Deployment, needs: [kafka], http: true, replicas: 3}, project: {enabled: false}}")
	if d := find[appsv1.Deployment](t, objects, "shop-cqrsflow-other"); *d.Spec.Replicas != 3 {
		t.Errorf("got %+v, want 3 replicas", d.Spec)
	}

	find[corev1.Service](t, objects, "shop-cqrsflow-other")
	for _, o := range objects {
		if strings.Contains(o.name, "project") {
			t.Errorf("%s exists, although its role is off", o)
		}
	}
}

// Elasticsearch is optional.
func TestWithoutElasticsearch(t *testing.T) {
	objects := render(t, "{elasticsearch: {urls: []}, prefix: Shop}")
	for _, name := range []string{"shop-cqrsflow-project", "shop-cqrsflow-api"} {
		if settings(t, objects, name)["elasticsearch"] != nil {
			t.Errorf("%s has settings of Elasticsearch", name)
		}
	}
}

// `cqrsflow recover` needs a pod with the settings of every store, while no consumer group has members. The roles that
// join no group are api, gateway and identity.
func TestStandby(t *testing.T) {
	b, err := os.ReadFile("../../docs/guides/backup.md")
	if err != nil {
		t.Fatal(err)
	}

	m := regexp.MustCompile("(?s)`standby.yaml` has:\n\n```yaml\n(.*?)```").FindSubmatch(b)
	if m == nil {
		t.Fatal("docs/guides/backup.md has no standby.yaml")
	}

	const scaled = `roles: {gateway: {autoscaling: {type: hpa}}, api: {autoscaling: {type: hpa}},
  project: {autoscaling: {type: keda, prometheusURL: "http://p"}},
  react: {autoscaling: {type: keda, prometheusURL: "http://p"}}, identity: {autoscaling: {type: hpa}}}`
	for _, o := range render(t, users, scaled, string(m[1])) {
		replicas, want := (*int32)(nil), int32(0)
		switch x := o.typed.(type) {
		case *appsv1.Deployment:
			replicas = x.Spec.Replicas
		case *appsv1.StatefulSet:
			replicas = x.Spec.Replicas
		default:
			continue
		}

		if o.name == "shop-cqrsflow-api" {
			want = 1
		}
		if replicas == nil || *replicas != want {
			t.Errorf("%s does not have %d pods", o, want)
		}
	}
}

// Each role gets only the secrets that it needs, from the right Secret.
func TestSecrets(t *testing.T) {
	objects := render(t, "kafka: {sasl: {mechanism: scram-sha-512, username: u, existingSecret: ks}}",
		"elasticsearch: {existingSecret: es}", "ops: {existingSecret: op}",
		users)
	want := map[string][]string{
		"shop-cqrsflow-gateway":  {"op/token", "pg/url", "pr/keys"},
		"shop-cqrsflow-command":  {"ks/password", "op/token", "pr/keys"},
		"shop-cqrsflow-api":      {"es/api-key", "ks/password", "op/token", "pg/url", "pr/keys"},
		"shop-cqrsflow-project":  {"es/api-key", "ks/password", "op/token", "pg/url", "pr/keys"},
		"shop-cqrsflow-react":    {"ks/password", "op/token", "pr/keys"},
		"shop-cqrsflow-identity": {"ks/password", "op/token", "pg/url", "pr/keys", "us/identity-keys"},
		"shop-cqrsflow-topics":   {"ks/password"},
		"shop-cqrsflow-migrate":  {"es/api-key", "ks/password", "pg/url", "pr/keys"},
		"shop-cqrsflow-test":     {"op/token"},
	}
	for _, p := range pods(objects) {
		var got []string
		for _, e := range p.spec.Containers[0].Env {
			if e.ValueFrom != nil && e.ValueFrom.SecretKeyRef != nil {
				if r := e.ValueFrom.SecretKeyRef; r.Optional == nil { // so the kubelet names it if it is missing
					got = append(got, r.Name+"/"+r.Key)
				}
			}
		}

		slices.Sort(got)
		if !slices.Equal(got, want[p.of.name]) {
			t.Errorf("%s has %v, want %v", p.of, got, want[p.of.name])
		}
	}
}

// Each role can have a separate Kafka user. docs/reference/security.md lists the write permissions that each user
// needs.
func TestKafkaUsers(t *testing.T) {
	const all = "kafka: {tls: {enabled: true, existingSecret: ca}, sasl: {mechanism: scram-sha-512, username: all, " +
		"existingSecret: ks}}\n"
	objects := render(t,
		all+"roles: {react: {kafka: {sasl: {username: react, existingSecret: ks-react, passwordKey: pw}, tls: "+
			"{existingSecret: mine, certKey: tls.crt, keyKey: tls.key}}}}")
	for _, p := range pods(objects) {
		c := p.spec.Containers[0]
		if p.of.name == "shop-cqrsflow-test" {
			continue // it only uses HTTP
		}

		if p.of.name == "shop-cqrsflow-gateway" { // the public entrance has no login for Kafka
			if slices.ContainsFunc(p.spec.Volumes, func(v corev1.Volume) bool {
				return v.Name == "kafka-tls"
			}) || slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool {
				return e.Name == "CQRSFLOW_KAFKA_SASL_PASSWORD"
			}) {
				t.Errorf("%s has a login for Kafka", p.of)
			}

			continue
		}

		user := "all"
		password := "ks/password"
		files := "ca"
		cert := any(nil)
		if p.of.name == "shop-cqrsflow-react" {
			user = "react"
			password = "ks-react/pw"
			files = "mine"
			cert = "/etc/cqrsflow/kafka-tls/tls.crt"
		}

		config := settings(t, objects, p.of.name)["kafka"].(map[string]any)
		if got := config["sasl"].(map[string]any)["username"]; got != user {
			t.Errorf("%s logs in as %v, want %s", p.of, got, user)
		}

		if got := config["tls"].(map[string]any); got["cert_file"] != cert ||
			got["ca_file"] != "/etc/cqrsflow/kafka-tls/ca.crt" {
			t.Errorf("%s: got the TLS settings %v, want cert_file %v and the mounted ca.crt", p.of, got, cert)
		}

		if !slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool {
			return e.Name == "CQRSFLOW_KAFKA_SASL_PASSWORD" &&
				e.ValueFrom.SecretKeyRef.Name+"/"+e.ValueFrom.SecretKeyRef.Key == password
		}) {
			t.Errorf("%s lacks the password %s: %v", p.of, password, c.Env)
		}

		if !slices.ContainsFunc(p.spec.Volumes, func(v corev1.Volume) bool {
			return v.Name == "kafka-tls" && v.Secret.SecretName == files
		}) {
			t.Errorf("%s lacks the files of %s: %v", p.of, files, p.spec.Volumes)
		}
	}
}

func TestConfigurationRestartsItsPods(t *testing.T) {
	sums := func(values string) map[string]string {
		out := map[string]string{}
		for _, p := range pods(render(t, values)) {
			out[p.labels["app.kubernetes.io/component"]] = p.notes["checksum/config"]
		}

		return out
	}
	before := sums("")
	after := sums("roles: {command: {config: {processor: {workers: 4}}}}")
	if before["command"] == after["command"] || before["api"] != after["api"] {
		t.Errorf("checksums before: %v, after: %v", before, after)
	}
}

func TestAutoscalersOwnReplicas(t *testing.T) {
	objects := render(t, extreme)
	const name = "a-name-that-is-much-longer-e20f2953"
	if h := find[autoscalingv2.HorizontalPodAutoscaler](t, objects,
		name+"-api"); h.Spec.ScaleTargetRef.Name != name+"-api" || h.Spec.MaxReplicas != 1000 {
		t.Errorf("got %+v, want the role api as the target and at most 1000 replicas", h.Spec)
	}

	for _, role := range []string{"api", "project"} {
		if d := find[appsv1.Deployment](t, objects, name+"-"+role); d.Spec.Replicas != nil {
			t.Errorf("%s has %d replicas and an autoscaler", role, *d.Spec.Replicas)
		}
	}

	s := find[scaledObject](t, objects, name+"-project")
	if len(s.Spec.Triggers) != 1 || s.Spec.Triggers[0].AuthenticationRef.Name != "kafka" {
		t.Fatalf("got %+v, want one trigger with its authentication", s.Spec)
	}

	// The query names no consumer and no version, so it stays right after a rebuild.
	ownPods := `{namespace="prod",pod=~"` + name + `-project-[a-z0-9]+(-[a-z0-9]+)?"}`
	for k, want := range map[string]string{
		"serverAddress": "http://p",
		"threshold":     "5000",
		"query": "sum(max by (consumer, version, aggregate, source, partition) (cqrsflow_consumer_lag_records" +
			ownPods + ") unless on (consumer) cqrsflow_consumer_paused" + ownPods + " == 1" +
			" unless on (consumer) cqrsflow_consumer_failing" + ownPods + " == 1)",
	} {
		if got := s.Spec.Triggers[0].Metadata[k]; got != want {
			t.Errorf("%s is %q, want %q", k, got, want)
		}
	}
}

// The partitions of all logs are divided among the pods, so a role can use more pods than one log has partitions.
func TestPartitionsOfSingleLogs(t *testing.T) {
	objects := render(t, "topics: {logPartitions: {order: 3}}\nroles: {command: {replicas: 5}}")
	for _, name := range []string{"shop-cqrsflow-topics", "shop-cqrsflow-command"} {
		counts, _ := settings(t, objects, name)["log_partitions"].(map[string]any)
		if counts["order"] != 3.0 {
			t.Errorf("%s has log_partitions %v, want 3 for order", name, counts)
		}
	}
}

func TestTopicsHook(t *testing.T) {
	objects := render(t,
		"topics: {partitions: 12, replication: 2}\nconfig: {schema_registry: {url: 'http://registry'}}\ndefaults: "+
			"{extraEnv: [{name: CQRSFLOW_SCHEMA_REGISTRY_PASSWORD, value: x}]}")
	j := find[batchv1.Job](t, objects, "shop-cqrsflow-topics")
	if j.Annotations["helm.sh/hook"] != "pre-install,pre-upgrade" ||
		!slices.Equal(j.Spec.Template.Spec.Containers[0].Args[:2], []string{"topology", "apply"}) ||
		j.Spec.ActiveDeadlineSeconds == nil {
		t.Errorf("unexpected topics Job: %+v", j)
	}

	c := find[corev1.ConfigMap](t, objects, "shop-cqrsflow-topics")
	config := settings(t, objects, "shop-cqrsflow-topics")
	if c.Annotations["helm.sh/hook"] != "pre-install,pre-upgrade" ||
		c.Annotations["helm.sh/hook-weight"] >= j.Annotations["helm.sh/hook-weight"] {
		t.Errorf("the Job's configuration is not created before it: %v", c.Annotations)
	}

	registry, _ := config["schema_registry"].(map[string]any)
	if env := j.Spec.Template.Spec.Containers[0].Env; registry["url"] != "http://registry" ||
		!slices.ContainsFunc(env, func(v corev1.EnvVar) bool {
			return v.Name == "CQRSFLOW_SCHEMA_REGISTRY_PASSWORD"
		}) {
		t.Errorf("it could not register schemas: %v, %v", config, env)
	}

	if config["partitions"] != 12.0 || config["replication"] != 2.0 || config["command_retention"] != "720h" {
		t.Errorf("got %v, want 12 partitions, replication 2 and command_retention 720h", config)
	}

	// The Job fails immediately if a retry cannot help, for example if a role would not start with its settings.
	if r := j.Spec.PodFailurePolicy.Rules; len(r) != 1 || r[0].Action != batchv1.PodFailurePolicyActionFailJob ||
		!slices.Equal(r[0].OnExitCodes.Values, []int32{2}) {
		t.Errorf("got %+v, want one rule that fails the Job on exit code 2", r)
	}

	checked := j.Spec.Template.Spec.Containers[1].Args
	if !slices.Contains(checked, "--settings-only") {
		t.Errorf("the Job would read files that it does not mount: %v", checked)
	}

	// `cqrsflow topology apply` and `verify` use the same settings in any pod as in the Job.
	for _, p := range pods(objects) {
		if !p.role {
			continue
		}

		name := p.labels["app.kubernetes.io/component"] + ".yaml"
		if strings.TrimSpace(
			c.Data[name]) != strings.TrimSpace(find[corev1.ConfigMap](t, objects, p.of.name).Data["config.yaml"]) ||
			!slices.Contains(checked, "/etc/cqrsflow/config/"+name) {
			t.Errorf("the settings of %s are not checked: %v", p.of, checked)
		}

		role := settings(t, objects, p.of.name)
		for _, key := range []string{"partitions", "replication", "command_retention"} {
			if role[key] != config[key] {
				t.Errorf("%s has %s %v, the Job %v", p.of, key, role[key], config[key])
			}
		}
	}

	if got := jobs(render(t, "topics: {apply: false}")); !slices.Equal(got, []string{"shop-cqrsflow-migrate"}) {
		t.Errorf("with topics.apply=false, the Jobs are %v, want only the one that migrates", got)
	}
}

// Before an upgrade, only the network policies of the previous revision exist. The Job therefore has a separate policy,
// which lets it connect to Kafka's new address.
func TestTopicsHookGetsOut(t *testing.T) {
	objects := render(t,
		"kafka: {brokers: ['new:19092']}\nnetworkPolicy: {kafkaTo: [{ipBlock: {cidr: 10.0.0.0/8}}], dnsTo: "+
			"[{ipBlock: {cidr: 169.254.20.10/32}}], extraEgress: [{ports: [{port: 4317}]}]}")
	j := find[batchv1.Job](t, objects, "shop-cqrsflow-topics")
	p := find[networkingv1.NetworkPolicy](t, objects, "shop-cqrsflow-topics")
	if p.Annotations["helm.sh/hook"] != j.Annotations["helm.sh/hook"] ||
		p.Annotations["helm.sh/hook-weight"] >= j.Annotations["helm.sh/hook-weight"] ||
		!strings.Contains(p.Annotations["helm.sh/hook-delete-policy"], "before-hook-creation") {
		t.Errorf("the network policy is not created before the Job: %v", p.Annotations)
	}

	for _, x := range pods(objects) {
		if matches(p.Spec.PodSelector, x.labels) != (x.of.name == j.Name) {
			t.Errorf("the network policy should select only the Job: it does not, at %s", x.of)
		}
	}

	if !reaches(p, "19092", "") ||
		!reflect.DeepEqual(p.Spec.Egress,
			find[networkingv1.NetworkPolicy](t, objects, "shop-cqrsflow-common").Spec.Egress) {
		t.Errorf("the Job can connect to %+v", p.Spec.Egress)
	}
}

func TestHelmTest(t *testing.T) {
	p := find[corev1.Pod](t, render(t), "shop-cqrsflow-test")
	if count[corev1.Pod](render(t, users, "ops: {existingSecret: ''}")) > 0 {
		t.Error("there is a test, although it has no token")
	}

	if p.Annotations["helm.sh/hook"] != "test" ||
		!slices.Equal(p.Spec.Containers[0].Args, []string{"smoke", "--server", "http://shop-cqrsflow-gateway:80"}) {
		t.Errorf("got %v %v, want a test hook that runs smoke", p.Annotations, p.Spec.Containers[0].Args)
	}
}

// Traffic is denied unless a rule allows it.
func TestNetworkPolicy(t *testing.T) {
	objects := render(t, extreme, "fullnameOverride: x")
	deny := find[networkingv1.NetworkPolicy](t, objects, "x-deny")
	if len(deny.Spec.PolicyTypes) != 2 || deny.Spec.Ingress != nil || deny.Spec.Egress != nil {
		t.Errorf("got %+v, want a policy that denies all ingress and egress", deny.Spec)
	}

	for _, p := range pods(objects) {
		if !matches(deny.Spec.PodSelector, p.labels) {
			t.Errorf("the policy that denies everything does not select %s", p.of)
		}
	}

	ports := func(name string) (in, out []string) {
		p := find[networkingv1.NetworkPolicy](t, objects, name)
		for _, r := range p.Spec.Ingress {
			for _, port := range r.Ports {
				in = append(in, port.Port.String())
			}

			if len(r.From) == 0 {
				t.Errorf("%s lets everybody in", name)
			}
		}

		for _, r := range p.Spec.Egress {
			for _, port := range r.Ports {
				out = append(out, port.Port.String())
			}
		}

		return in, out
	}
	for name, want := range map[string][2]string{
		"x-common":   {"ops", "53 53 9092 9093 4317"},
		"x-members":  {"ops", "ops"},
		"x-api":      {"http", "http 6432 443 9243"},
		"x-gateway":  {"http", "http 6432"},
		"x-project":  {"", "6432 443 9243"},
		"x-identity": {"http", "6432 587"},
		"x-test":     {"", "http"},
	} {
		if in, out := ports(name); strings.Join(in, " ") != want[0] || strings.Join(out, " ") != want[1] {
			t.Errorf("%s allows the ports %v in and %v out, want %v", name, in, out, want)
		}
	}

	// A pod selector would not match a resolver in a node's network.
	if dns := find[networkingv1.NetworkPolicy](t, render(t),
		"shop-cqrsflow-common").Spec.Egress[0]; dns.Ports[0].Port.String() != "53" || len(dns.To) != 0 {
		t.Errorf("DNS is allowed only at %+v", dns)
	}

	if objects := render(t, "networkPolicy: {enabled: false}"); count[networkingv1.NetworkPolicy](objects) > 0 {
		t.Error("there is a network policy, although they are off")
	}
}

func matches(s metav1.LabelSelector, labels map[string]string) bool {
	for k, v := range s.MatchLabels {
		if labels[k] != v {
			return false
		}
	}

	return len(s.MatchExpressions) == 0
}

// Every selector matches its own pods, and no others.
func TestSelectors(t *testing.T) {
	objects := render(t, extreme, "fullnameOverride: x")
	all := pods(objects)
	for _, o := range objects {
		var s map[string]string
		switch x := o.typed.(type) {
		case *corev1.Service:
			s = x.Spec.Selector
		case *policyv1.PodDisruptionBudget:
			s = x.Spec.Selector.MatchLabels
		case *appsv1.Deployment:
			s = x.Spec.Selector.MatchLabels
		case *appsv1.StatefulSet:
			s = x.Spec.Selector.MatchLabels
		default:
			continue
		}

		var found []string
		for _, p := range all {
			if matches(metav1.LabelSelector{MatchLabels: s}, p.labels) {
				found = append(found, p.of.name)
			}
		}

		if want := strings.TrimSuffix(o.name, "-ops"); !slices.Equal(found, []string{want}) {
			t.Errorf("%s selects %v", o, found)
		}
	}
}

// With another deduplication window than the processors', a backup would omit the digests of commands.
func TestBackupHasTheSettingsOfTheProcessors(t *testing.T) {
	objects := render(t, "backup: {schedule: '17 * * * *', existingClaim: saved}",
		"config: {processor: {event_bytes: 2MiB}}", "roles: {command: {config: {processor: {dedup_age: 72h}}}}")
	var settings string
	for _, o := range objects {
		if o.kind == "ConfigMap" && o.name == "shop-cqrsflow-backup" {
			settings = o.typed.(*corev1.ConfigMap).Data["config.yaml"]
		}
	}

	for _, want := range []string{"event_bytes: 2MiB", "dedup_age: 72h"} {
		if !strings.Contains(settings, want) {
			t.Errorf("the settings of the backup lack %q:\n%s", want, settings)
		}
	}
}

func TestBackup(t *testing.T) {
	if n := count[batchv1.CronJob](render(t)); n != 0 {
		t.Errorf("%d CronJobs without a schedule", n)
	}

	for _, o := range render(t, "backup: {schedule: '17 * * * *', existingClaim: saved}") {
		if o.kind != "CronJob" {
			continue
		}

		job := o.typed.(*batchv1.CronJob).Spec
		pod := job.JobTemplate.Spec.Template.Spec
		if job.Schedule != "17 * * * *" || pod.Containers[0].Args[0] != "backup" ||
			pod.Volumes[len(pod.Volumes)-1].PersistentVolumeClaim.ClaimName != "saved" {
			t.Errorf("got %+v, want a backup at minute 17 of every hour into the claim saved", job)
		}

		return
	}

	t.Error("there is no CronJob")
}
