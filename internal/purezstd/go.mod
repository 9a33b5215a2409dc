module github.com/DataDog/zstd

go 1.27.0

require github.com/klauspost/compress v1.21.1

// A workspace searches all indirect requirements for each package. These old ones provide none that cqrsflow uses. The
// first would make imports ambiguous, and the second would be downloaded in vain.
exclude (
	google.golang.org/genproto v0.0.0-20230410155749-daa745c078e1
	github.com/jhump/protoreflect v1.17.1-0.20240913204751-8f5fd1dcb3c5
)
