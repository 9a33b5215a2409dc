package proxy

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v4"

	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

// headerName matches the names that header_files accepts.
var headerName = regexp.MustCompile(`^[\w.-]+$`)

// headerFiles reads the "header_files" map of a backend, and the files that it names. Its errors do not quote the
// values of the map, because someone may have written the secret in place of its file.
func (f *fileParser) headerFiles(n *yaml.Node) map[string]secret.Text {
	headers := map[string]secret.Text{}
	f.eachEntry(n, "header_files", func(key, file *yaml.Node) {
		name := http.CanonicalHeaderKey(key.Value)
		if !headerName.MatchString(name) {
			f.errorf(key, "each key of header_files must be the name of a header, such as X-Api-Key")
			return
		}
		if _, repeated := headers[name]; repeated || isReservedHeader(name) {
			f.errorf(key, "header_files cannot set the header %s, because it is already set", name)
			return
		}

		value, err := readHeaderValue(file.Value)
		if err != nil {
			f.errorf(file, "the header %s needs the path of a file that contains its value: %v", name, err)
		}

		headers[name] = value
	})
	return headers
}

// isReservedHeader reports whether HTTP or the gateway determines the value of a request header.
func isReservedHeader(name string) bool {
	reserved := []string{"Host", "Content-Length", "Transfer-Encoding", "Te", "Trailer", "Idempotency-Key"}
	isInternal := !webhookHeader(name) && !identityHeader(name) // a service may expect a fixed user
	return slices.Contains(reserved, name) || strings.HasPrefix(name, "Sec-Websocket-") || isInternal
}

// readHeaderValue returns the content of a file without surrounding white space. Its errors quote neither the path nor
// the content.
func readHeaderValue(path string) (secret.Text, error) {
	content, err := textfile.ReadFile(path, bounded.MaxConfigFile)
	if err != nil {
		return secret.Text{}, fmt.Errorf("the file cannot be read: %w", errors.Unwrap(err)) // without the path
	}

	value := strings.TrimSpace(string(content))
	if value == "" || strings.ContainsFunc(value, unicode.IsControl) {
		return secret.Text{}, errors.New("the file must contain one line of text")
	}

	return secret.Of(value), nil
}

// setSecretHeaders adds Backend.Headers to a request. They replace the client's headers, including those that differ
// only in dashes and underscores, which some servers do not distinguish.
func (b *backend) setSecretHeaders(header http.Header) {
	withDashes := func(name string) string { return strings.ReplaceAll(name, "_", "-") }
	for name, value := range b.Headers {
		for sent := range header {
			if strings.EqualFold(withDashes(sent), withDashes(name)) {
				delete(header, sent)
			}
		}

		header.Set(name, value.Reveal())
	}
}

// removeSecretHeaders removes Backend.Headers from a response, in case the backend echoes them.
func (b *backend) removeSecretHeaders(header http.Header) {
	for name := range b.Headers {
		header.Del(name)
	}
}
