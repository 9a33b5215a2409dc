package cqrsflow_test

import (
	"strings"
	"testing"
)

// Invalid values are rejected before anything reaches the cluster, with a message that explains how to correct them.
func TestRefused(t *testing.T) {
	for name, c := range map[string]struct{ values, says string }{
		"no broker":             {"kafka: {brokers: []}", "--set 'kafka.brokers={kafka:9092}'"},
		"a broker without port": {"kafka: {brokers: [kafka]}", "kafka.brokers contains kafka: write host:port"},
		"a port that is none": {
			"kafka: {brokers: ['kafka:99999']}",
			"a port from 1 to 65535, such as kafka:9092",
		},
		"and of Elasticsearch":      {"elasticsearch: {urls: ['http://es:99999']}", "from 1 to 65535"},
		"a backup without a volume": {"backup: {schedule: '@hourly'}", "backup.existingClaim"},
		"no such value":             {"kafak: {}", "kafak"},
		"no such value of a role":   {"roles: {command: {replica: 3}}", "replica"},
		"a role without kind":       {"roles: {other: {needs: [kafka]}}", "kind"},
		"a role's name":             {"roles: {Gateway: {kind: Deployment, needs: [kafka]}}", "Gateway"},
		"no such server":            {"roles: {other: {kind: Deployment, needs: [kafka, redis]}}", "needs"},
		"a role without Kafka": {
			"roles: {other: {kind: Deployment, needs: [postgres]}}",
			"roles.other.needs lacks kafka",
		},
		"a backup of personal data without a volume for its keys": {
			"personalData: {existingSecret: pd}\nbackup: {schedule: '@hourly', existingClaim: b}",
			"set backup.keysExistingClaim",
		},
		"a key file on the volume of the backup": {
			"personalData: {existingSecret: pd}\nbackup: {schedule: '@hourly', existingClaim: b, keysExistingClaim: b}",
			"would keep erased keys",
		},
		"a key file without personal data": {
			"backup: {schedule: '@hourly', existingClaim: b, keysExistingClaim: k}",
			"set personalData.existingSecret",
		},
		"no secret for PostgreSQL": {
			"postgres: {existingSecret: ''}",
			"kubectl create secret generic cqrsflow-postgres --from-file=url=FILE",
		},
		"a password in the URL": {
			"elasticsearch: {urls: ['http://u:p@es:9200']}",
			"put the API key into elasticsearch.existingSecret",
		},
		"SASL without secret": {
			"kafka: {sasl: {mechanism: plain, username: u}}",
			"kafka.sasl.existingSecret must name a Secret with the key password",
		},
		"SASL without user": {
			"kafka: {sasl: {mechanism: plain, existingSecret: s}}",
			"set kafka.sasl.username",
		},
		"a token without secret": {"kafka: {sasl: {mechanism: oauthbearer}}", "with the key token"},
		"a token URL without OAuth": {
			"kafka: {sasl: {tokenURL: 'https://login.example/token'}}",
			"set kafka.sasl.mechanism=oauthbearer",
		},
		"a token URL without client": {
			"kafka: {sasl: {mechanism: oauthbearer, tokenURL: 'https://login.example/token', existingSecret: s}}",
			"set kafka.sasl.username",
		},
		"no such mechanism": {"kafka: {sasl: {mechanism: magic}}", "mechanism"},
		"TLS that is off":   {"kafka: {tls: {existingSecret: s}}", "set kafka.tls.enabled=true"},
		"half a certificate": {
			"kafka: {tls: {enabled: true, existingSecret: s, certKey: tls.crt}}",
			"belong together",
		},
		"a certificate from nowhere": {
			"kafka: {tls: {enabled: true, certKey: tls.crt, keyKey: tls.key}}",
			"kafka.tls.existingSecret must name",
		},
		"a role's user for nobody": {
			"roles: {react: {kafka: {sasl: {username: r, existingSecret: s}}}}",
			"set kafka.sasl.mechanism",
		},
		"and with another's password": {
			"kafka: {sasl: {mechanism: plain, username: u, existingSecret: s}}\nroles: {react: {kafka: {sasl: " +
				"{username: r}}}}",
			"set roles.react.kafka.sasl.existingSecret",
		},
		"half a role's certificate": {
			"kafka: {tls: {enabled: true, existingSecret: s}}\nroles: {react: {kafka: {tls: {certKey: tls.crt}}}}",
			"roles.react.kafka.tls.certKey and roles.react.kafka.tls.keyKey belong together",
		},
		"a role's own brokers": {"roles: {react: {kafka: {brokers: ['a:1']}}}", "brokers"},
		"command without its volume": {
			"roles: {command: {kind: Deployment}}",
			"roles.command.kind must be StatefulSet",
		},
		"a volume without size": {
			"roles: {other: {kind: StatefulSet, needs: [kafka]}}",
			"set roles.other.storage.size",
		},
		"KEDA from none": {
			"roles: {project: {autoscaling: {type: keda, minReplicas: 0}}}",
			"only running pods report their load",
		},
		"authorities without TLS": {"kafka: {tls: {caSecret: ca}}", "set kafka.tls.enabled=true"},
		"KEDA without consumers":  {"roles: {api: {autoscaling: {type: keda}}}", "use hpa"},
		"KEDA without Prometheus": {
			"roles: {react: {autoscaling: {type: keda}}}",
			"roles.react.autoscaling.prometheusURL",
		},
		"a scaled StatefulSet": {
			"roles: {command: {autoscaling: {type: hpa, maxReplicas: 3}}}",
			"choose roles.command.replicas",
		},
		"more at least than at most": {"roles: {api: {autoscaling: {type: hpa, minReplicas: 9}}}", "swap them"},
		"HPA from none": {
			"roles: {api: {autoscaling: {type: hpa, minReplicas: 0}}}",
			"set at least 1",
		},
		"HPA without requests": {
			"roles: {api: {autoscaling: {type: hpa}}}\ndefaults: {resources: {requests: {cpu: null}}}",
			"set roles.api.resources.requests.cpu",
		},
		"an Ingress to nothing":   {"roles: {react: {ingress: {enabled: true, hosts: [a]}}}", "such as api"},
		"an Ingress without host": {"roles: {api: {ingress: {enabled: true}}}", "set roles.api.ingress.hosts"},
		"an Ingress without TLS": {
			"roles: {gateway: {ingress: {enabled: true, hosts: [a]}}}",
			"roles.gateway.ingress has no TLS for a,",
		},
		"an Ingress with TLS for only one host": {
			"roles: {api: {ingress: {enabled: true, hosts: [a, b], tls: [{hosts: [a], secretName: a}]}}}",
			"roles.api.ingress has no TLS for b,",
		},
		"a route to all listeners": {
			"roles: {api: {httpRoute: {enabled: true, parentRefs: [{name: public}]}}}",
			"sectionName: https",
		},
		"a load balancer": {
			"roles: {gateway: {service: {type: LoadBalancer}}}",
			"set roles.gateway.allowPlainHTTP=true",
		},
		"a route without a Gateway": {
			"roles: {api: {httpRoute: {enabled: true}}}",
			"roles.api.httpRoute.parentRefs",
		},
		"a setting that has a value": {
			"config: {kafka: {brokers: [a:1]}}",
			"config.kafka: the chart has a value for that; use kafka",
		},
		"and that of a role": {
			"roles: {api: {config: {start_wait: 1s}}}",
			"roles.api.config.start_wait: the chart has a value for that; use startWaitSeconds",
		},
		"users without issuer": {
			"roles: {identity: {enabled: true}}",
			"set identity.issuer, such as https://shop.example",
		},
		"nobody is let in": {
			"ops: {existingSecret: ''}",
			"kubectl create secret generic cqrsflow-operator",
		},
		"users of another place": {
			"identity: {issuer: 'https://shop.example'}",
			"set identity.jwksURL to the URL of its public keys",
		},
		"keys over http": {
			"identity: {issuer: 'https://shop.example', jwksURL: 'http://shop.example/keys'}",
			"jwksURL",
		},
		"policies nobody asks": {"policies: {mode: 'off', files: {a.cedar: x}}", "set it to enforce"},
		"policies of two places": {
			"principals: {existingSecret: pr}\npolicies: {files: {a.cedar: x}, existingConfigMap: c}",
			"use one of them",
		},
		"policies in no file of Cedar": {"policies: {files: {a.txt: x}}", "a.txt"},
		"policies about nobody":        {"principals: {existingSecret: ''}", "set principals.existingSecret"},
		"a console without users": {
			"console: {existingSecret: co}",
			"set roles.gateway.enabled=true and roles.identity.enabled=true",
		},
		"users without keys": {users + "  existingSecret: ''", "with the key identity-keys"},
		"users who may do everything": {
			users + "\nprincipals: {existingSecret: ''}",
			"nothing proves who sent a command",
		},
		"users without a signing key": {
			users + "  tokenKeysSecret: ''",
			"kubectl create secret generic cqrsflow-token-keys",
		},
		"users without mail": {users + "  smtp: {addr: ''}", "set identity.smtp.addr, such as mail:587"},
		"two sources of mail templates": {
			users + "  mailTemplates: {existingConfigMap: texts, files: {register.de.txt: text}}",
			"both files and existingConfigMap",
		},
		"SMTP without password": {
			users + "  smtp: {addr: 'mail:25', username: u}",
			"identity.smtp.existingSecret must name",
		},
		"users without PostgreSQL": {
			users + "\nroles: {identity: {enabled: true, needs: [kafka, identity]}}",
			"which stores the users",
		},
		"no role": {
			"roles: {gateway: null, command: null, api: null, project: null, react: null}",
			"no role is enabled",
		},
		"no replicas of a partition": {"topics: {replication: 0}", "-1 (the brokers' default) or at least 1"},
		"nobody may scrape": {
			"monitoring: {serviceMonitor: {enabled: true}}",
			"allow Prometheus in networkPolicy.opsFrom",
		},
		"a prefix that Kafka refuses": {"prefix: 'a b'", "write 1 to 60 letters"},
		"and one that search refuses": {"prefix: ReviewC", "set prefix=reviewc"},
		"nothing that runs":           {"defaults: {replicas: 0}", "set roles.NAME.replicas=0"},
		"no quantity": {
			"defaults: {resources: {limits: {memory: 1gb}}}",
			"resources.limits.memory (or that of defaults) is 1gb: write a Kubernetes quantity, such as 512Mi or 1Gi",
		},
		"thousandths of a byte": {
			"roles: {api: {resources: {limits: {memory: 512m}}}}",
			"roles.api.resources.limits.memory",
		},
		"a volume's size": {
			"roles: {command: {storage: {size: 10GB}}}",
			"roles.command.storage.size is 10GB",
		},
		"an SMTP server without port": {users + "  smtp: {addr: mail}", "such as mail:587"},
		"a retention too short": {
			"topics: {commandRetention: 1h}",
			"set at least 24h, or -1s to keep them forever",
		},
		"an image's digest":            {"image: {digest: latest}", "digest"},
		"a retention without its unit": {"topics: {commandRetention: '720'}", "such as 720h for 30 days"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := refused(t, least, c.values); !strings.Contains(got, c.says) {
				t.Errorf("the message is %q, which lacks %q", got, c.says)
			}
		})
	}
}
