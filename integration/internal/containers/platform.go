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

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Platform reports whether CQRSFLOW_PLATFORM, a list with commas, has a name. With "acl", "kafka3" or "three", a Kafka
// without options is one with Authorizer, Kafka3 or ThreeBrokers. Package harness knows "pgbouncer".
func Platform(name string) bool {
	return slices.Contains(strings.Split(os.Getenv("CQRSFLOW_PLATFORM"), ","), name)
}

func platformOptions() (opts []Option) {
	if Platform("acl") {
		opts = append(opts, Authorizer(false))
	}
	if Platform("kafka3") {
		opts = append(opts, Kafka3())
	}
	if Platform("three") {
		opts = append(opts, ThreeBrokers())
	}

	return opts
}

// Kafka3 runs Kafka 3.9, which has transactions of version 1.
func Kafka3() Option {
	return func(s *spec) {
		s.image = "apache/kafka:3.9.1"
		s.imageEnv = "CQRSFLOW_KAFKA3_IMAGE"
	}
}

// Upgraded runs Kafka 4 with transactions of version 1, as an upgrade from 3 leaves it.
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

// Advertise makes a broker tell its clients another address, such as that of a proxy.
func Advertise(addr string) Option {
	return Env("KAFKA_ADVERTISED_LISTENERS", "CLIENT://"+addr+",BROKER://localhost:9094")
}

// PermittedPrefix begins the names that clients may use with Authorizer.
const PermittedPrefix = "t"

// Authorizer lets clients do everything to the topics, groups and transactional IDs that begin with Permitted, and
// nothing else, except with admin to change ACLs. Nobody logs in: the broker recognizes itself by its address.
func Authorizer(admin bool) Option {
	return func(s *spec) {
		s.env["KAFKA_AUTHORIZER_CLASS_NAME"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
		s.env["KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND"] = "true" // until the first of these, which covers everything
		s.prepare = func(ctx context.Context, hostPort string) error {
			cl, err := kafkaclient.New(kgo.SeedBrokers(hostPort), kgo.DisableClientMetrics())
			if err != nil {
				return err
			}
			defer cl.Close()
			// one request, because the first ACL would keep the broker from forwarding another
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
			for kind, all := range map[kmsg.ACLResourceType]string{
				kmsg.ACLResourceTypeTopic:           "*",
				kmsg.ACLResourceTypeGroup:           "*",
				kmsg.ACLResourceTypeTransactionalId: "*",
				kmsg.ACLResourceTypeCluster:         "kafka-cluster",
			} {
				allow("127.0.0.1", kmsg.ACLOperationAll, kind, all, kmsg.ACLResourcePatternTypeLiteral)
				allow("0:0:0:0:0:0:0:1", kmsg.ACLOperationAll, kind, all, kmsg.ACLResourcePatternTypeLiteral)
				if kind != kmsg.ACLResourceTypeCluster {
					allow("*", kmsg.ACLOperationAll, kind, PermittedPrefix, kmsg.ACLResourcePatternTypePrefixed)
				} else if admin {
					allow("*", kmsg.ACLOperationAlter, kind, all, kmsg.ACLResourcePatternTypeLiteral)
				}
			}

			resp, err := req.RequestWith(ctx, cl)
			for i := 0; err == nil && i < len(resp.Results); i++ {
				err = kerr.ErrorForCode(resp.Results[i].ErrorCode)
			}

			return err
		}
	}
}

// ThreeBrokers runs three brokers, with three replicas of everything, of which two must be in sync. It must be the last
// option.
func ThreeBrokers() Option {
	return func(s *spec) {
		cluster := fmt.Sprintf("kafka-%08x-", rand.Uint32())
		s.env["KAFKA_CONTROLLER_QUORUM_VOTERS"] = fmt.Sprintf("1@%[1]s1:9093,2@%[1]s2:9093,3@%[1]s3:9093", cluster)
		for name := range s.env {
			if strings.HasSuffix(name, "_REPLICATION_FACTOR") {
				s.env[name] = "3"
			} else if strings.HasSuffix(name, "_MIN_ISR") {
				s.env[name] = "2"
			}
		}

		s.env["KAFKA_MIN_INSYNC_REPLICAS"] = "2"
		// three compilers would have the machine to themselves
		s.env["KAFKA_HEAP_OPTS"] = "-Xmx384m -XX:+UseSerialGC -XX:TieredStopAtLevel=1"
		for range 2 {
			peer := *s
			peer.env, peer.peers = maps.Clone(s.env), nil
			s.peers = append(s.peers, &peer)
		}

		for i, b := range append([]*spec{s}, s.peers...) {
			b.env["KAFKA_NODE_ID"] = strconv.Itoa(i + 1)
			b.alias = cluster + b.env["KAFKA_NODE_ID"]
			b.advertise = func(env map[string]string, hostPort string) {
				env["KAFKA_ADVERTISED_LISTENERS"] = "CLIENT://" + hostPort + ",BROKER://" + b.alias + ":9094"
			}
		}
	}
}
