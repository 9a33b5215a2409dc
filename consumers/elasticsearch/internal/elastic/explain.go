package elastic

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
)

// tooManyBuckets is the type of the error for an aggregation that exceeds the setting search.max_buckets.
const tooManyBuckets = "too_many_buckets_exception"

// Explain converts an error of a Client into a *readoptions.Failure, which tells the caller of a query what has failed.
// It returns nil, a cancellation and the rejection of a malformed request unchanged.
func Explain(err error) error {
	detail, category := diagnose(err)
	if category == nil {
		return err
	}

	return &readoptions.Failure{Category: category, Detail: detail, Cause: err}
}

func diagnose(err error) (detail string, category error) {
	_, isNetworkError := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, errTimeout), errors.Is(err, context.DeadlineExceeded):
		return "The search server did not respond in time.", readoptions.ErrTimeout
	case isTLSError(err):
		return "No secure connection to the search server can be established.", event.ErrConfig
	case IsType(err, tooManyBuckets):
		return "The aggregation has too many buckets.", event.ErrInvalid
	case isTooLarge(err):
		return "The search is too large for the search server.", event.ErrInvalid
	case IsType(err, "index_not_found_exception"):
		return "The search index is missing, and has to be filled again.", event.ErrUnavailable
	case IsType(err, "index_closed_exception"):
		return "The search index is closed.", event.ErrUnavailable
	case IsType(err, "cluster_block_exception"): // Its status can be 403, 429 or 503.
		return "The search server has blocked the index.", event.ErrUnavailable
	case IsStatus(err, http.StatusUnauthorized), IsStatus(err, http.StatusForbidden):
		return "The search server denies this application access.", event.ErrConfig
	case IsStatus(err, http.StatusTooManyRequests):
		return "The search server is overloaded.", event.ErrUnavailable
	case !errors.Is(err, event.ErrUnavailable):
		return "", nil
	case isNetworkError:
		return "The search server cannot be reached.", event.ErrUnavailable
	default:
		return "The search server has failed.", event.ErrUnavailable
	}
}

// isTLSError reports whether the server's certificate is not trusted, or the server does not use TLS.
func isTLSError(err error) bool {
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, isPlainText := errors.AsType[tls.RecordHeaderError](err)
	return isUntrusted || isPlainText
}
