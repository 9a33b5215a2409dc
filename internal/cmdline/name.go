package cmdline

import (
	"cmp"
	"io"
	"strings"
)

// Name returns the name by which the program refers to itself.
func (e *Env) Name() string { return cmp.Or(e.Executable, "cqrsflow") }

// Rename puts the name of the executable into the quoted commands of a message, such as `cqrsflow topology apply`. The
// packages that write such messages, and the servers that send them, do not know that name.
func (e *Env) Rename(message string) string {
	for _, quote := range []string{"`", "'"} {
		message = strings.ReplaceAll(message, quote+"cqrsflow ", quote+e.Name()+" ")
	}

	return message
}

// Renaming returns a writer that applies Rename to the text of each call of Write.
func (e *Env) Renaming(w io.Writer) io.Writer {
	if e.Name() == "cqrsflow" {
		return w
	}

	return renamingWriter{env: e, out: w}
}

type renamingWriter struct {
	env *Env
	out io.Writer
}

func (w renamingWriter) Write(text []byte) (int, error) {
	if _, err := io.WriteString(w.out, w.env.Rename(string(text))); err != nil {
		return 0, err
	}

	return len(text), nil
}
