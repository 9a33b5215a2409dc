package httpapi

import (
	"context"
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// parseMetadata reads MetadataHeader. Like any list, the header may be repeated (RFC 9110, section 5.3).
func parseMetadata(header http.Header) (event.Metadata, error) {
	pairs := api.SplitList(header.Values(api.MetadataHeader))
	metadata, err := wire.ParseMetadata(strings.Join(pairs, ","))
	if err != nil {
		return nil, api.Malformed(api.MetadataHeader, api.ValidationMessage(err))
	}

	return metadata, nil
}

// setMetadata sets the metadata of the command. The pairs that a middleware has added to ctx take precedence over the
// caller's pairs. field names the header or the member that contains the caller's pairs, for error messages.
func (s *submission) setMetadata(ctx context.Context, field string, ofCaller event.Metadata) error {
	s.command.Metadata = ofCaller.With(event.MetadataFromContext(ctx))
	if err := s.command.Metadata.Check(); err != nil {
		return api.Malformed(field, api.ValidationMessage(err))
	}

	return nil
}
