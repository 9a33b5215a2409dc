// Package setup contains the flags and the settings of sarama that the peers in Go share.
package setup

import (
	"flag"
	"log"
	"strings"
	"time"

	"github.com/IBM/sarama"
)

// Settings are the values of the flags. The topics and the tables must exist.
type Settings struct {
	// Brokers are the addresses of the seed brokers.
	Brokers []string
	// Postgres is the URL of the database.
	Postgres string
	// Prefix begins the names of all topics and consumer groups.
	Prefix string
	// Partitions is the number of partitions of each topic.
	Partitions int
	// DataDir is the directory for local stores.
	DataDir string
	// HTTP is the address of a peer that serves HTTP.
	HTTP string
}

// Parse parses the command line.
func Parse() Settings {
	var s Settings
	brokers := flag.String("brokers", "127.0.0.1:9092", "the brokers, separated by commas")
	flag.StringVar(&s.Postgres, "postgres", "", "the URL of the database")
	flag.StringVar(&s.Prefix, "prefix", "peer", "the prefix of the names of topics and consumer groups")
	flag.IntVar(&s.Partitions, "partitions", 2, "the number of partitions of each topic")
	flag.StringVar(&s.DataDir, "data", "data", "the directory for local stores")
	flag.StringVar(&s.HTTP, "http", "127.0.0.1:8080", "the address for HTTP")
	flag.Parse()
	s.Brokers = strings.Split(*brokers, ",")

	return s
}

// Name returns the full name of a topic or a consumer group.
func (s Settings) Name(kind string) string { return s.Prefix + "-" + kind }

// Sarama returns the settings of a client. Each consumer group of the process needs a different name.
func Sarama(name string) *sarama.Config {
	c := sarama.NewConfig()
	c.ClientID = name
	c.Version = sarama.V3_6_0_0
	c.ChannelBufferSize = 5000
	c.Metadata.Retry.Max = 40

	// Without idempotence, a retry can repeat or reorder records. Idempotence allows one request at a time, so batches
	// grow with the load even though the producer never waits for more records.
	c.Producer.RequiredAcks = sarama.WaitForAll
	c.Producer.Idempotent = true
	c.Net.MaxOpenRequests = 1
	c.Producer.Retry.Max = 10
	c.Producer.Return.Successes = true
	c.Producer.Compression = sarama.CompressionSnappy

	// A static member gets its partitions back as soon as it has restarted. Offsets are committed every second.
	c.Consumer.Group.InstanceId = name
	c.Consumer.Offsets.Initial = sarama.OffsetOldest
	c.Consumer.MaxProcessingTime = time.Second

	return c
}

// Check ends the process if err is not nil. After a restart, a peer continues at its committed offsets.
func Check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Must is Check for a function with a result.
func Must[T any](v T, err error) T {
	Check(err)

	return v
}
