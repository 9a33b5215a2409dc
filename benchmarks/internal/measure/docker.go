package measure

import (
	"context"
	"fmt"
	"log"
	"net"
	"slices"
	"strings"
)

const (
	kafkaImage    = "apache/kafka:4.4.0"
	postgresImage = "postgres:18"
)

// containers are the names of the servers that were started in Docker. They use the host's network, because a published
// port would add a proxy to each request.
type containers []string

// startKafka starts brokers that are also the controllers, and returns their addresses. It does not wait for them.
func (c *containers) startKafka(ctx context.Context, count int) (string, error) {
	log.Printf("starting Kafka in Docker; brokers: %d", count)
	addresses, err := freeAddresses(2 * count)
	if err != nil {
		return "", err
	}

	brokers, controllers := addresses[:count], addresses[count:]
	var voters []string
	for id, address := range controllers {
		voters = append(voters, fmt.Sprint(id, "@", address))
	}

	inSync := min(count, 2)
	for id := range count {
		err := c.start(ctx, []string{
			fmt.Sprint("KAFKA_NODE_ID=", id),
			"KAFKA_PROCESS_ROLES=broker,controller",
			"KAFKA_LISTENERS=PLAINTEXT://" + brokers[id] + ",CONTROLLER://" + controllers[id],
			"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://" + brokers[id],
			"KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
			"KAFKA_CONTROLLER_QUORUM_VOTERS=" + strings.Join(voters, ","),
			"KAFKA_AUTO_CREATE_TOPICS_ENABLE=false",
			"KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0",
			fmt.Sprint("KAFKA_MIN_INSYNC_REPLICAS=", inSync),
			fmt.Sprint("KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=", inSync),
			fmt.Sprint("KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=", count),
			fmt.Sprint("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=", count),
			// Idle partitions make each replicated write slower, and the default is 50 for each of these topics.
			"KAFKA_TRANSACTION_STATE_LOG_NUM_PARTITIONS=6",
			"KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=6",
		}, kafkaImage)
		if err != nil {
			return "", err
		}
	}

	return strings.Join(brokers, ","), nil
}

// startPostgres starts a server, and returns its URL. It does not wait for it.
func (c *containers) startPostgres(ctx context.Context) (string, error) {
	log.Print("starting PostgreSQL in Docker")
	addresses, err := freeAddresses(1)
	if err != nil {
		return "", err
	}

	host, port, _ := strings.Cut(addresses[0], ":")
	password := newName()
	err = c.start(ctx, []string{"POSTGRES_PASSWORD=" + password}, postgresImage,
		"-c", "listen_addresses="+host, "-c", "port="+port,
		// The tables of a backlog fit into memory, and no checkpoint falls into a measurement.
		"-c", "shared_buffers=2GB", "-c", "max_wal_size=20GB", "-c", "checkpoint_timeout=1h")
	return "postgres://postgres:" + password + "@" + addresses[0] + "/postgres?sslmode=disable", err
}

func (c *containers) start(ctx context.Context, environment []string, imageAndArgs ...string) error {
	name := newName()
	*c = append(*c, name)
	args := []string{"docker", "run", "--detach", "--name", name, "--network", "host", "--shm-size", "1g"}
	for _, variable := range environment {
		args = append(args, "--env", variable)
	}

	_, err := output(ctx, append(args, imageAndArgs...)...)
	return err
}

func (c *containers) remove() {
	if len(*c) == 0 {
		return
	}

	cleanUp("remove the containers", func(ctx context.Context) error {
		_, err := output(ctx, slices.Concat([]string{"docker", "rm", "--force", "--volumes"}, *c)...)
		return err
	})
}

// freeAddresses returns different loopback addresses on which nothing listens.
func freeAddresses(count int) ([]string, error) {
	var addresses []string
	for range count {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer listener.Close()

		addresses = append(addresses, listener.Addr().String())
	}

	return addresses, nil
}
