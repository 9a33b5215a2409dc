package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
)

// ErrUnsupported means that the brokers lack a request, or the necessary version of a request.
var ErrUnsupported = errors.New("the brokers are too old, or implement only a part of Kafka 3.9")

// Versions contains the latest version of each request that a broker supports.
type Versions map[kmsg.Key]int16

// QueryVersions asks one broker for its versions. Asking all brokers would make a start wait for a frozen broker.
func QueryVersions(ctx context.Context, broker kmsg.Requestor) (Versions, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName = "cqrsflow"
	req.ClientSoftwareVersion = "1"
	resp, err := req.RequestWith(ctx, broker)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}

	if err != nil {
		return nil, fmt.Errorf("send the request ApiVersions: %w", err)
	}

	versions := Versions{}
	for _, supported := range resp.ApiKeys {
		versions[kmsg.Key(supported.ApiKey)] = supported.MaxVersion
	}

	return versions, nil
}

// Require is like [Versions.CheckRequired], for optional requests that the caller is about to send. The Kafka client's
// own error does not name the missing request, and cannot be distinguished from an outage.
func Require(ctx context.Context, broker kmsg.Requestor, keys ...kmsg.Key) error {
	versions, err := QueryVersions(ctx, broker)
	if err != nil {
		return err
	}

	return versions.check(func(request Request) bool { return slices.Contains(keys, request.Key) })
}

// CheckRequired returns an error that names each required request that is missing. The error wraps event.ErrConfig and
// ErrUnsupported.
func (v Versions) CheckRequired() error {
	return v.check(func(request Request) bool { return request.Need == Required })
}

// Warnings returns a message for each optional request that is missing.
func (v Versions) Warnings() []string {
	var warnings []string
	for _, request := range Requests {
		if request.Need == Optional && !v.supports(request) {
			warning := fmt.Sprintf("the brokers lack %s; without it, %s", v.describeMissing(request), request.Loss)
			warnings = append(warnings, warning)
		}
	}

	return warnings
}

func (v Versions) check(isNeeded func(Request) bool) error {
	var problems []string
	for _, request := range Requests {
		if isNeeded(request) && !v.supports(request) {
			problem := fmt.Sprintf("they lack %s, which is needed to %s", v.describeMissing(request), request.Purpose)
			problems = append(problems, problem)
		}
	}

	if len(problems) == 0 {
		return nil
	}

	return fmt.Errorf("%w: %w: %s", event.ErrConfig, ErrUnsupported, strings.Join(problems, "; "))
}

func (v Versions) supports(request Request) bool {
	latest, found := v[request.Key]
	return found && latest >= request.MinVersion
}

func (v Versions) describeMissing(request Request) string {
	latest, found := v[request.Key]
	if !found {
		return "the request " + request.Key.Name()
	}

	return fmt.Sprintf("version %d of the request %s (they have %d)", request.MinVersion, request.Key.Name(), latest)
}
