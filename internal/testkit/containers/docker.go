package containers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"
	tclog "github.com/testcontainers/testcontainers-go/log"

	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// Labels of every container.
const (
	labelHost = "dev.cqrsflow.test.host" // the machine's name
	labelPID  = "dev.cqrsflow.test.pid"  // the ID of the test process
	labelTest = "dev.cqrsflow.test.name" // the test that created it
)

// docker is the connection, which is opened once per process.
var docker struct {
	once   sync.Once
	client *testcontainers.DockerClient
	err    error
}

// Require skips the test if Docker is unavailable, and logs the reason. If CQRSFLOW_INTEGRATION is "require", it fails
// the test instead.
func Require(t testing.TB) {
	t.Helper()
	testmode.RequireServers(t)
	dockerClient, err := connect()
	skipOrFail(t, err, os.Getenv("CQRSFLOW_INTEGRATION"))

	// Close only ends idle connections, which a check for leaked goroutines would report. The client remains usable.
	t.Cleanup(func() { _ = dockerClient.Close() })
}

// reporter contains the methods of testing.TB that skipOrFail uses.
type reporter interface {
	Helper()
	Skipf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// skipOrFail skips the test if err is not nil, or fails it if mode, the value of CQRSFLOW_INTEGRATION, is "require".
func skipOrFail(t reporter, err error, mode string) {
	t.Helper()
	if err == nil {
		return
	}

	if mode == "require" {
		t.Fatalf("CQRSFLOW_INTEGRATION=require, but Docker is unavailable: %v", err)
		return // a fake reporter does not end the test
	}

	t.Skipf("this test needs Docker, but Docker is unavailable: %v", err)
}

// connect returns the process's connection to Docker. The first call also removes containers of earlier runs.
func connect() (*testcontainers.DockerClient, error) {
	docker.once.Do(func() {
		setDefault("TESTCONTAINERS_RYUK_DISABLED", "true")
		if host := os.Getenv("DOCKER_HOST"); host == "" || strings.HasPrefix(host, "unix:") {
			setDefault("TESTCONTAINERS_HOST_OVERRIDE", "127.0.0.1")
		}

		tclog.SetDefault(noLog{})
		docker.client, docker.err = open()
		if docker.err == nil {
			removeLeftovers(docker.client)
		}
	})
	return docker.client, docker.err
}

// open connects to Docker and verifies that it responds.
func open() (dockerClient *testcontainers.DockerClient, err error) {
	// testcontainers panics if it finds no address of Docker.
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	dockerClient, err = testcontainers.NewDockerClientWithOpts(ctx)
	if err != nil {
		return nil, err
	}

	if _, err := dockerClient.Ping(ctx, client.PingOptions{}); err != nil {
		return nil, err
	}

	return dockerClient, nil
}

// setDefault sets an environment variable, unless it is already set.
func setDefault(key, value string) {
	if _, set := os.LookupEnv(key); !set {
		_ = os.Setenv(key, value) // fails only for invalid names
	}
}

// labels returns the labels of a container that this process creates for the test.
func labels(test string) map[string]string {
	host, _ := os.Hostname()
	return map[string]string{labelHost: host, labelPID: strconv.Itoa(os.Getpid()), labelTest: test}
}

// removeLeftovers removes the containers that ended test processes on this machine have left behind. It ignores errors,
// because the tests can run anyway.
func removeLeftovers(dockerClient *testcontainers.DockerClient) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	host, err := os.Hostname()
	if err != nil {
		return
	}

	found, err := dockerClient.ContainerList(ctx, client.ContainerListOptions{
		All:     true,
		Filters: client.Filters{}.Add("label", labelHost+"="+host),
	})
	if err != nil {
		return
	}

	for _, c := range found.Items {
		pid, err := strconv.Atoi(c.Labels[labelPID])
		if err != nil || processExists(pid) {
			continue
		}

		_, _ = dockerClient.ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
	}
}

// processExists reports whether a process with this ID exists. The ID may have been reused by another process.
func processExists(pid int) bool {
	p, err := os.FindProcess(pid)
	if err != nil {
		return false
	}

	return !errors.Is(p.Signal(syscall.Signal(0)), os.ErrProcessDone)
}

// noLog discards the log messages of testcontainers, whose errors contain the relevant details.
type noLog struct{}

func (noLog) Printf(string, ...any) {}
