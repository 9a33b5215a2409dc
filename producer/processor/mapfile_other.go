//go:build !unix

package processor

import "errors"

func mapFile(string, int) (mapped []byte, unmap func(), err error) {
	return nil, nil, errors.ErrUnsupported
}
