package audit

import "iter"

// cursor reads a sequence, and looks one element ahead.
type cursor[T any] struct {
	// head is the next element. It is nil at the end, and after an error.
	head *T
	err  error

	pull func() (*T, error, bool)
	stop func()
}

// newCursor returns a cursor whose function stop must be called.
func newCursor[T any](sequence iter.Seq2[*T, error]) *cursor[T] {
	c := &cursor[T]{}
	c.pull, c.stop = iter.Pull2(sequence)
	c.take()
	return c
}

// take returns the head, and advances.
func (c *cursor[T]) take() *T {
	taken := c.head
	c.head, c.err, _ = c.pull()
	if c.err != nil {
		c.head = nil
	}

	return taken
}
