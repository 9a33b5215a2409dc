//go:build !unix

package processor

import "errors"

// mapFile always fails on these systems, so the processor runs without a crashMarker.
func mapFile(string, int) (mapped []byte, unmap func(), err error) {
	return nil, nil, errors.ErrUnsupported
}
