package containers

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Platform reports whether the comma-separated list in CQRSFLOW_PLATFORM contains name. The names "acl", "kafka3" and
// "three" apply Authorizer, Kafka3 and ThreeBrokers to every Kafka that has no options. Package harness also supports
// "pgbouncer".
func Platform(name string) bool {
	return slices.Contains(strings.Split(os.Getenv("CQRSFLOW_PLATFORM"), ","), name)
}

// platformOptions returns the options that CQRSFLOW_PLATFORM selects.
func platformOptions() (opts []Option) {
	if Platform("acl") {
		const mayChangeACLs = false
		opts = append(opts, Authorizer(mayChangeACLs))
	}

	if Platform("kafka3") {
		opts = append(opts, Kafka3())
	}
	if Platform("three") {
		opts = append(opts, ThreeBrokers())
	}

	return opts
}

// Kafka3 runs Kafka 3.9, which uses version 1 of the transaction protocol.
func Kafka3() Option {
	return func(s *spec) {
		s.Image = "apache/kafka:3.9.1"
		s.ImageEnv = "CQRSFLOW_KAFKA3_IMAGE"
	}
}

// Upgraded runs Kafka 4 with version 1 of the transaction protocol, like a cluster that was upgraded from Kafka 3.
func Upgraded() Option {
	return func(s *spec) {
		s.prepare = func(ctx context.Context, hostPort string) error {
			cl, err := kafkaclient.New(kgo.SeedBrokers(hostPort), kgo.DisableClientMetrics())
			if err != nil {
				return err
			}
			defer cl.Close()
			const safeDowngrade = 2
			done, err := kadm.NewClient(cl).UpdateFeatures(ctx, false, kadm.FeatureUpdate{
				Feature:         "transaction.version",
				MaxVersionLevel: 1,
				UpgradeType:     safeDowngrade,
			})
			if err != nil {
				return err
			}

			return done.Error()
		}
	}
}

// Advertise makes a broker advertise another address, such as the address of a proxy.
func Advertise(addr string) Option {
	return Env("KAFKA_ADVERTISED_LISTENERS", "CLIENT://"+addr+",BROKER://localhost:9094")
}

// PermittedPrefix is the prefix of the names that clients may use with Authorizer.
const PermittedPrefix = "t"

// Authorizer restricts clients to the topics, groups and transactional IDs that begin with PermittedPrefix. If admin is
// true, clients may also change ACLs. There is no authentication: the broker's own connections are identified by their
// address.
func Authorizer(admin bool) Option {
	return func(s *spec) {
		s.Env["KAFKA_AUTHORIZER_CLASS_NAME"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
		// This applies only until prepare has created the ACLs, which cover all resources.
		s.Env["KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND"] = "true"
		s.prepare = func(ctx context.Context, hostPort string) error {
			client, err := kafkaclient.New(kgo.SeedBrokers(hostPort), kgo.DisableClientMetrics())
			if err != nil {
				return err
			}
			defer client.Close()
			// Create all ACLs in one request, because the broker could not forward a second request to the controller
			// once the first ACL exists.
			req := kmsg.NewPtrCreateACLsRequest()
			allow := func(
				host string,
				op kmsg.ACLOperation,
				kind kmsg.ACLResourceType,
				name string,
				pattern kmsg.ACLResourcePatternType,
			) {
				req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
					Principal:           "User:ANONYMOUS",
					Host:                host,
					Operation:           op,
					ResourceType:        kind,
					ResourceName:        name,
					ResourcePatternType: pattern,
					PermissionType:      kmsg.ACLPermissionTypeAllow,
				})
			}
			for kind, allResources := range map[kmsg.ACLResourceType]string{
				kmsg.ACLResourceTypeTopic:           "*",
				kmsg.ACLResourceTypeGroup:           "*",
				kmsg.ACLResourceTypeTransactionalId: "*",
				kmsg.ACLResourceTypeCluster:         "kafka-cluster",
			} {
				allow("127.0.0.1", kmsg.ACLOperationAll, kind, allResources, kmsg.ACLResourcePatternTypeLiteral)
				allow("0:0:0:0:0:0:0:1", kmsg.ACLOperationAll, kind, allResources, kmsg.ACLResourcePatternTypeLiteral)
				if kind != kmsg.ACLResourceTypeCluster {
					allow("*", kmsg.ACLOperationAll, kind, PermittedPrefix, kmsg.ACLResourcePatternTypePrefixed)
				} else if admin {
					allow("*", kmsg.ACLOperationAlter, kind, allResources, kmsg.ACLResourcePatternTypeLiteral)
				}
			}

			resp, err := req.RequestWith(ctx, client)
			if err != nil {
				return err
			}

			for _, result := range resp.Results {
				if err := kerr.ErrorForCode(result.ErrorCode); err != nil {
					return err
				}
			}

			return nil
		}
	}
}

// ThreeBrokers runs three brokers, with three replicas of everything, of which two must be in sync. It must be the last
// option.
func ThreeBrokers() Option {
	return func(s *spec) {
		cluster := fmt.Sprintf("kafka-%08x-", rand.Uint32())
		s.Env["KAFKA_CONTROLLER_QUORUM_VOTERS"] = fmt.Sprintf("1@%[1]s1:9093,2@%[1]s2:9093,3@%[1]s3:9093", cluster)
		for name := range s.Env {
			if strings.HasSuffix(name, "_REPLICATION_FACTOR") {
				s.Env[name] = "3"
			} else if strings.HasSuffix(name, "_MIN_ISR") {
				s.Env[name] = "2"
			}
		}

		s.Env["KAFKA_MIN_INSYNC_REPLICAS"] = "2"
		// The optimizing compilers of three JVMs would use all CPU time of the machine.
		s.Env["KAFKA_HEAP_OPTS"] = "-Xmx384m -XX:+UseSerialGC -XX:TieredStopAtLevel=1"
		for range 2 {
			peer := *s
			peer.Env, peer.peers = maps.Clone(s.Env), nil
			s.peers = append(s.peers, &peer)
		}

		for i, broker := range append([]*spec{s}, s.peers...) {
			broker.Env["KAFKA_NODE_ID"] = strconv.Itoa(i + 1)
			broker.alias = cluster + broker.Env["KAFKA_NODE_ID"]
			broker.Advertise = func(env map[string]string, hostPort string) {
				env["KAFKA_ADVERTISED_LISTENERS"] = "CLIENT://" + hostPort + ",BROKER://" + broker.alias + ":9094"
			}
		}
	}
}

// ThreeBrokersBehind is like ThreeBrokers, but clients and brokers reach each broker through a proxy. proxyOf gets the
// node ID and the address of a broker, and returns an address that containers can reach, too.
func ThreeBrokersBehind(proxyOf func(node int32, hostPort string) string) Option {
	return func(s *spec) {
		ThreeBrokers()(s)
		for i, broker := range append([]*spec{s}, s.peers...) {
			broker.Advertise = func(env map[string]string, hostPort string) {
				proxy := proxyOf(int32(i+1), hostPort)
				env["KAFKA_ADVERTISED_LISTENERS"] = "CLIENT://" + proxy + ",BROKER://" + proxy
			}
		}
	}
}
