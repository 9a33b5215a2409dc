package kafkaclient

import (
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A reader can be closed at any moment, even while it is discovering its partitions. The race detector checks this.
func TestCloseDuringDiscovery(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	connection := []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...)}
	writer, err := kgo.NewClient(connection...)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	if err := writer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Fatal(err)
	}

	requested := make(chan struct{}, 1)
	cluster.ControlKey(int16(kmsg.Metadata), func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		select {
		case requested <- struct{}{}:
		default:
		}

		return nil, nil, false
	})
	for name, what := range map[string]kgo.Opt{
		"a partition": kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(0)}}),
		"a topic":     kgo.ConsumeTopics("t"),
	} {
		t.Run(name, func(t *testing.T) {
			for i := range 1000 {
				r, err := NewReader(connection, what, kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
				if err != nil {
					t.Fatal(err)
				}

				<-requested
				// shorter than a timer's resolution
				for began := time.Now(); time.Since(began) < time.Duration(i)*2*time.Microsecond; {
					runtime.Gosched()
				}

				r.Close()
			}
		})
	}
}
