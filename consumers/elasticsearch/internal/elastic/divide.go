package elastic

import "net/http"

// isTooLarge reports whether the server, or a proxy in front of it, has refused a request because of its size.
func isTooLarge(err error) bool { return IsStatus(err, http.StatusRequestEntityTooLarge) }

// divide calls send with all items. If that request is too large, it does the same with each half, in order. Only a
// single item that is too large is an error.
func divide[T any](items []T, send func([]T) error) error {
	if err := send(items); len(items) < 2 || !isTooLarge(err) {
		return err
	}

	half := len(items) / 2
	if err := divide(items[:half], send); err != nil {
		return err
	}

	return divide(items[half:], send)
}
