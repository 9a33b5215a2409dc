package serde

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/event"
)

type framingKey struct {
	codec   Codec
	subject string
}

// Framing returns the bytes that precede the codec's bodies, and that the caller must not modify. They name the newest
// version of the subject that matches the codec's schema. If there is none, and Config.Register is set, the schema is
// registered. After the first success, the registry is no longer needed.
//
// The error wraps event.ErrConfig if the subject lacks or rejects the schema. Any error can be temporary.
func (c *Client) Framing(ctx context.Context, codec Codec, subject string) ([]byte, error) {
	key := framingKey{codec: codec, subject: subject}
	c.mu.Lock()
	framing := c.framings[key]
	c.mu.Unlock()
	if framing != nil {
		return framing, nil
	}

	framing, err := c.findVersion(ctx, codec, subject)
	if err == nil && framing == nil {
		framing, err = c.register(ctx, codec, subject)
	}
	if err != nil {
		return nil, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.framings[key] = framing
	return framing, nil
}

// findVersion returns the framing for the newest matching version, or nil. The registry's own lookup compares texts, so
// it would not find a message in the .proto file that the subject's owner has registered.
func (c *Client) findVersion(ctx context.Context, codec Codec, subject string) ([]byte, error) {
	versions, err := c.api.SubjectVersions(ctx, subject)
	if isNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, unavailable("list the versions of the subject "+subject, err)
	}

	slices.Sort(versions)
	for _, version := range slices.Backward(versions) {
		fetched, err := c.api.SchemaByVersion(ctx, subject, version)
		if err != nil {
			return nil, unavailable(fmt.Sprintf("fetch version %d of the subject %s", version, subject), err)
		}
		if fetched.Type != codec.Type() {
			continue
		}

		registered, err := c.withReferences(ctx, fetched.Schema)
		if err != nil {
			return nil, err
		}

		if indexes, matches := codec.Match(registered); matches {
			return new(sr.ConfluentHeader).AppendEncode(nil, fetched.ID, indexes)
		}
	}

	return nil, nil
}

// register adds the codec's schema to the subject, if that is permitted, and returns the framing.
func (c *Client) register(ctx context.Context, codec Codec, subject string) ([]byte, error) {
	if !c.cfg.Register {
		return nil, fmt.Errorf("%w: no version of the subject %s in the schema registry matches the application's "+
			"schema; register the schema, or set foreign_registry.register", event.ErrConfig, subject)
	}

	text, err := codec.Text()
	if err != nil {
		return nil, fmt.Errorf("%w: the schema for the subject %s: %w", event.ErrConfig, subject, err)
	}

	indexes, matches := codec.Match(Schema{Text: text})
	if !matches {
		return nil, fmt.Errorf("%w: the schema for the subject %s cannot be generated; register the .proto file "+
			"instead", event.ErrConfig, subject)
	}

	const automatic = -1 // the registry assigns the ID and the version
	id, err := c.api.RegisterSchema(ctx, subject, sr.Schema{Schema: text, Type: codec.Type()}, automatic, automatic)
	if response, ok := errors.AsType[*sr.ResponseError](err); ok && response.StatusCode == http.StatusConflict {
		return nil, fmt.Errorf("%w: the application's schema is not compatible with the subject %s; make it "+
			"compatible, or use another subject: %s", event.ErrConfig, subject, describeResponse(response))
	}
	if err == nil && id == 0 {
		err = errNoSchema
	}
	if err != nil {
		return nil, unavailable("register a schema under the subject "+subject, err)
	}

	return new(sr.ConfluentHeader).AppendEncode(nil, id, indexes)
}
