package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"
)

// YAML returns the top node of the only document that is not empty, or nil if there is no such document. It refuses
// a file of which the library would silently read only a part.
func YAML(text []byte) (*yaml.Node, error) {
	var root *yaml.Node
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return root, nil
		} else if err != nil {
			return nil, withHint(err)
		}

		top := document.Content[0]
		if top.Tag == "!!null" || top.Kind == yaml.MappingNode && len(top.Content) == 0 {
			continue
		}
		if root != nil {
			return nil, fmt.Errorf("line %d begins a second document; remove the ---", document.Line)
		}

		root = top
	}
}

// withHint adds the usual cause to an error of the parser that does not name it.
func withHint(err error) error {
	if strings.HasSuffix(err.Error(), "character that cannot start any token") {
		return fmt.Errorf("%w; indent with spaces instead of tabs, and quote a value that begins with @, %% or `", err)
	}

	return err
}
