//go:build integration || full

package engine

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/topictest"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Besides the permissions for the system's prefix, the permission Read on the topic is needed, and is enough.
func TestMissingACL(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topictest.Name), kfake.EnableSASL(),
		kfake.EnableACLs(), kfake.Superuser("PLAIN", "owner", "secret"), kfake.User("PLAIN", "reader", "secret"))
	f.must(err)
	t.Cleanup(cluster.Close)

	connect := func(user string) ([]kgo.Opt, *kgo.Client) {
		login := plain.Auth{User: user, Pass: "secret"}
		options := []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.SASL(login.AsMechanism())}
		client, err := kafkaclient.New(options...)
		f.must(err)
		t.Cleanup(client.Close)
		return options, client
	}
	_, owner := connect("owner")
	f.must(owner.ProduceSync(t.Context(), &kgo.Record{Topic: topictest.Name, Value: []byte("a1")}).FirstErr())
	f.cfg.Kafka, f.cfg.Client = connect("reader")
	f.start()

	allowRead := func(acl *kadm.ACLBuilder) {
		acl.Allow("User:reader").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
		created, err := kadm.NewClient(owner).CreateACLs(t.Context(), acl)
		f.must(err)
		f.must(created[0].Err)
	}
	f.awaitProblem("--operation Read --group cqrsflow.inbound.scans.offsets")
	allowRead(kadm.NewACLs().Groups("cqrsflow.inbound.scans.offsets"))
	allowRead(kadm.NewACLs().Topics("cqrsflow.recoveries"))
	allowRead(kadm.NewACLs().Groups("cqrsflow.inbound.scans.started"))
	f.awaitProblem("--operation Read --topic theirs")
	allowRead(kadm.NewACLs().Topics(topictest.Name))
	f.awaitEffects("", "a1")
}
