package serde

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/event"
)

var errNoMatch = errors.New("no version in the schema registry matches the application's schema")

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
	if errors.Is(err, errNoMatch) && c.cfg.Register {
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

// findVersion returns the framing for the newest matching version, or an error that wraps errNoMatch. The registry's
// own lookup compares texts, so it would not find a message in the .proto file that the subject's owner has registered.
func (c *Client) findVersion(ctx context.Context, codec Codec, subject string) ([]byte, error) {
	versions, err := c.api.SubjectVersions(ctx, subject)
	if err != nil && !isNotFound(err) {
		return nil, c.unavailable("list the versions of the subject "+subject, err)
	}

	reason := fmt.Sprintf("has no version of the type %s", codec.Type())
	isExplained := false
	slices.Sort(versions)
	for _, version := range slices.Backward(versions) {
		fetched, err := c.api.SchemaByVersion(ctx, subject, version)
		if err != nil {
			return nil, c.unavailable(fmt.Sprintf("fetch version %d of the subject %s", version, subject), err)
		}
		if fetched.Type != codec.Type() {
			continue
		}

		registered, err := c.withReferences(ctx, fetched)
		if err != nil {
			return nil, err
		}

		selector, mismatch := codec.Match(registered)
		if mismatch == nil {
			return frame(fetched.ID, selector), nil
		}
		if !isExplained { // The newest version is the most relevant one.
			reason = fmt.Sprintf("differs in version %d: %v", version, mismatch)
			isExplained = true
		}
	}

	return nil, fmt.Errorf("%w: %w: the subject %s %s; register the schema, or set foreign_registry.register",
		event.ErrConfig, errNoMatch, subject, reason)
}

// frame returns a zero byte, the ID of a schema, and the selector of a type in that schema.
func frame(id int, selector []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), selector...)
}

// register adds the codec's schema to the subject, and returns the framing.
func (c *Client) register(ctx context.Context, codec Codec, subject string) ([]byte, error) {
	text, err := codec.Text()
	if err != nil {
		return nil, fmt.Errorf("%w: the schema for the subject %s: %w", event.ErrConfig, subject, err)
	}

	selector, err := codec.Match(Schema{Text: text})
	if err != nil {
		return nil, fmt.Errorf("%w: the schema for the subject %s cannot be generated; register the .proto file "+
			"instead: %w", event.ErrConfig, subject, err)
	}

	id, err := c.Register(ctx, subject, sr.Schema{Schema: text, Type: codec.Type()})
	if err != nil {
		return nil, err
	}

	return frame(id, selector), nil
}

// ErrIncompatible means that the registry rejects a schema as the next version of a subject. It wraps event.ErrConfig.
var ErrIncompatible = fmt.Errorf("%w: the application's schema is not compatible", event.ErrConfig)

// Register adds a schema to a subject, and returns its ID. Errors wrap ErrIncompatible or event.ErrUnavailable.
func (c *Client) Register(ctx context.Context, subject string, schema sr.Schema) (id int, err error) {
	const automatic = -1 // the registry assigns the ID and the version
	id, err = c.api.RegisterSchema(ctx, subject, schema, automatic, automatic)
	if response, ok := errors.AsType[*sr.ResponseError](err); ok && response.StatusCode == http.StatusConflict {
		return 0, fmt.Errorf("%w with the subject %s; make it compatible, or use another subject: %s",
			ErrIncompatible, subject, c.describeResponse(response))
	}
	if err == nil && id == 0 {
		err = errNoSchema
	}
	if err != nil {
		return 0, c.unavailable("register a schema under the subject "+subject, err)
	}

	return id, nil
}

// Lookup returns the ID of a schema that a subject has with exactly this text, or 0. Errors wrap event.ErrUnavailable.
func (c *Client) Lookup(ctx context.Context, subject string, schema sr.Schema) (id int, err error) {
	found, err := c.api.LookupSchema(ctx, subject, schema)
	if err != nil && !isNotFound(err) {
		return 0, c.unavailable("look up a schema of the subject "+subject, err)
	}

	return found.ID, nil
}

// IsCompatible reports whether Register would accept a schema. Errors wrap event.ErrUnavailable.
func (c *Client) IsCompatible(ctx context.Context, subject string, schema sr.Schema) (bool, error) {
	const asForRegistration = -2 // the versions that the subject's level requires, which is all if it is transitive
	result, err := c.api.CheckCompatibility(ctx, subject, asForRegistration, schema)
	if isNotFound(err) { // the subject is new
		return true, nil
	}
	if err != nil {
		return false, c.unavailable("check the compatibility with the subject "+subject, err)
	}

	return result.Is, nil
}
