//go:build integration || full

package pipeline

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/ports"
)

// trustedPolicies let an anonymous caller change a profile, but not create one. So the HTTP API publishes the command,
// and only the processor can deny it.
const trustedPolicies = `
@id("command-line")
permit (principal == Service::"cli", action, resource);

@id("desks")
permit (principal in Role::"desk", action in Action::"commands", resource);

@id("anonymous-changes")
permit (principal is Anonymous, action == Action::"hotel.v1.Link", resource) when { resource.exists };
`

const deskReplies = "desk.replies"

// On a Kafka with logins and with the ACLs of docs/guides/service-authentication.md#trust-a-topic, a Python program
// publishes unsigned commands. They are accepted and answered, and nothing else gains the rights of its service.
func TestTrustedTopicWithACLs(t *testing.T) {
	s, brokers := startWithACLs(t)
	server := s.Serve(t, allRoles)
	python := harness.Virtualenv(t, "testdata/trusted/requirements.txt")
	server.AwaitReady(t)

	var stderr bytes.Buffer
	send := exec.CommandContext(t.Context(), python, "testdata/trusted/send.py",
		brokers, s.Topic("booking.commands"), deskReplies)
	send.Stderr = &stderr
	output, err := send.Output()
	require.NoError(t, err, stderr.String())
	replies := string(output)
	t.Log(replies)

	t.Run("unsigned commands are accepted as the service, and answered", func(t *testing.T) {
		want := []string{"acme/binary", "acme/both-partitions", "acme/ignored-headers", "acme/plain"}
		events, err := validate.ReadTopic(t.Context(), s.Target, s.Topic("booking.events"))
		require.NoError(t, err)

		var streams []string
		for _, e := range events {
			streams = append(streams, e.Key)
			assert.Equal(t, "service:desk", e.Headers["cqrs-auth"], e.Key)
		}

		assert.ElementsMatch(t, want, streams)
		assert.Equal(t, len(want)+1, strings.Count(replies, `"outcome":"accepted"`))
		assert.Equal(t, 1, strings.Count(replies, `"replayed":true`))
	})

	t.Run("the reply, the refusals and the log say what to correct", func(t *testing.T) {
		for _, want := range []string{
			"tenant=zenith", "remove cqrs-read-again", "murmur2 partitioner", "the record has no key",
			"the value is null", "must be one of hotel.v1.", "wire format", "is neither application/json",
			"send it in binary mode",
		} {
			assert.Contains(t, replies, want)
			s.awaitOutput(t, want, "refusals", "--json", "--limit", "0")
			assert.Contains(t, server.Stderr.String(), want)
		}
	})

	t.Run("a record with a header cqrs-auth that proves nothing is anonymous", func(t *testing.T) {
		want := []string{"anonymous", "empty-auth", "names-user", "wrong-signature"}
		poll.Eventually(t, harness.Timeout, "the refusals are listed", func() error {
			var got []string
			for _, stream := range gjson.Parse(s.refused(t, "--sender", "anonymous")).Array() {
				got = append(got, stream.Str)
			}

			slices.Sort(got)
			if !slices.Equal(got, want) {
				return fmt.Errorf("got %v, want %v", got, want)
			}

			return nil
		})
		for _, stream := range want {
			assert.NotContains(t, replies, `"stream":"`+stream+`"`)
		}

		assert.Equal(t, `[]`, s.refused(t, "--tenant", "zenith"))
	})

	t.Run("an anonymous HTTP request gains nothing", func(t *testing.T) {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.API+"/v1/profiles/p/link",
			strings.NewReader(`{"guestId": "ada"}`))
		require.NoError(t, err)
		request.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		defer response.Body.Close()

		assert.Equal(t, http.StatusForbidden, response.StatusCode)
		s.awaitOutput(t, "anonymous may not do hotel.v1.Link", "refusals", "--json", "profile/p") // by the processor
	})

	t.Run("a service without a reply topic is reported", func(t *testing.T) {
		assert.Contains(t, server.Stderr.String(), `"missingEntry":"web=TOPIC"`)
		assert.NotContains(t, server.Stderr.String(), "desk=TOPIC")
	})
}

// startWithACLs starts a Kafka with logins, and creates a system on it whose bookings and profiles are trusted. It also
// returns the address for clients that log in. The Target of the system connects as a superuser.
func startWithACLs(t *testing.T) (_ system, brokers string) {
	script := harness.ServerScript(t, "kafka-acl.sh")
	t.Parallel()
	port, err := ports.ReserveRange(3)
	require.NoError(t, err)

	brokers = fmt.Sprint("127.0.0.1:", port)
	superuser := harness.Target{Brokers: fmt.Sprint("127.0.0.1:", port+1)}
	admin := kadm.NewClient(superuser.Kafka(t))
	harness.RunExternalServer(t, func() error { // The script ends its setup with the ACLs of the user "team".
		filter := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations(kadm.OpAny).
			Allow("User:team").AllowHosts()
		found, err := admin.DescribeACLs(t.Context(), filter)
		if err != nil || len(found[0].Described) < 3 {
			return fmt.Errorf("the ACLs are %v: %w", found, err)
		}

		return nil
	}, script, strconv.Itoa(port))

	const prefix = "cqrsflow_trusted"
	for _, user := range []string{"desk", "intruder"} {
		created, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{
			{User: user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "secret"},
		})
		require.NoError(t, err)
		require.NoError(t, created.Error())
	}

	_, err = admin.CreateTopic(t.Context(), 1, 1, nil, deskReplies)
	require.NoError(t, err)
	for _, acl := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:desk").Operations(kadm.OpWrite).Topics(prefix + ".booking.commands"),
		kadm.NewACLs().Allow("User:desk").Operations(kadm.OpRead).Topics(deskReplies).Groups("desk"),
		kadm.NewACLs().Allow("User:team").Operations(kadm.OpWrite).Topics(deskReplies),
	} {
		created, err := admin.CreateACLs(t.Context(), acl.AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral))
		require.NoError(t, err)
		require.NoError(t, created[0].Err)
	}

	policies := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(policies, "all.cedar"), []byte(trustedPolicies), 0o600))
	s := harness.NewSystemWithoutTopics(t, prefix,
		harness.Servers{Brokers: brokers, Postgres: containers.Postgres(t).URL},
		"CQRSFLOW_KAFKA_SASL_MECHANISM=scram-sha-512", "CQRSFLOW_KAFKA_SASL_USERNAME=team",
		"CQRSFLOW_KAFKA_SASL_PASSWORD=secret", "CQRSFLOW_PARTITIONS=2", "STAYS_VERSION=none",
		"CQRSFLOW_PERSONAL_DATA_KEYS="+keyOf("wrap"), "CQRSFLOW_PRINCIPAL_KEYS="+keyOf("sign"),
		"CQRSFLOW_POLICY_MODE=enforce", "CQRSFLOW_POLICY_DIR="+policies,
		"CQRSFLOW_PRINCIPAL_SERVICE_KEYS="+keyOf("desk")+";service=desk;roles=desk;tenant=acme",
		"CQRSFLOW_PRINCIPAL_TRUSTED_TOPICS=booking;service=desk;roles=desk;tenant=acme profile;service=web;roles=desk",
		"CQRSFLOW_REPLIES_TOPICS=acme/desk="+deskReplies)
	s.Must(t, "topology", "apply")
	s.Brokers = superuser.Brokers
	return system{s}, brokers
}
