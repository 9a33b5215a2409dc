package topictest

import (
	"net"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Lossy is a topic with one partition, whose broker can lose records.
type Lossy struct {
	*Topic
	cluster *kfake.Cluster
	port    int
	// saved contains the broker's files at the time of Save.
	dir, saved string
}

// NewLossy starts one broker with the topic, until the test ends.
func NewLossy(t *testing.T) *Lossy {
	t.Helper()
	x := &Lossy{Topic: &Topic{t: t}, dir: t.TempDir(), saved: t.TempDir()}
	x.start(0)
	t.Cleanup(func() { x.cluster.Close() })

	address, err := net.ResolveTCPAddr("tcp", x.cluster.ListenAddrs()[0])
	x.must(err)
	x.port = address.Port
	x.Create(1)
	return x
}

// start starts the broker at a port, or at a free port if that is 0.
func (x *Lossy) start(port int) {
	cluster, err := kfake.NewCluster(kfake.Ports(port), kfake.DataDir(x.dir))
	x.must(err)
	x.cluster = cluster
	x.Options = []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...)}
	x.reconnect()
}

// Elect begins a new leader epoch.
func (x *Lossy) Elect() { x.must(x.cluster.MoveTopicPartition(Name, 0, 0)) }

// Save defines the state to which Lose returns.
func (x *Lossy) Save() {
	x.cluster.Close()
	x.must(os.CopyFS(x.saved, os.DirFS(x.dir)))
	x.start(x.port)
}

// Lose loses everything since Save. It calls meanwhile before other clients can reach the broker again.
func (x *Lossy) Lose(meanwhile func()) {
	x.cluster.Close()
	x.dir = x.saved
	x.start(0)
	meanwhile()
	x.cluster.Close()
	x.start(x.port)
}
