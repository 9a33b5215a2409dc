// Package spill keeps data that may not fit into memory in temporary files.
package spill

import "os"

// File is a temporary file that disappears when the process ends, even after a crash.
type File struct{ *os.File }

// NewFile creates a file in the system's temporary folder. pattern is that of os.CreateTemp.
func NewFile(pattern string) (*File, error) {
	file, err := os.CreateTemp("", pattern)
	if err != nil {
		return nil, err
	}

	_ = os.Remove(file.Name()) // On systems that cannot remove an open file, Discard removes it.
	return &File{file}, nil
}

// Discard frees the file's space. The content is no longer needed, so errors do not matter.
func (f *File) Discard() {
	_ = f.Close()
	_ = os.Remove(f.Name())
}
