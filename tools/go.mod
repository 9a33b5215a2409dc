// A separate module, so that programs that import cqrsflow do not depend on what the tools need.
module github.com/cqrsflow/cqrsflow/tools

go 1.27.0

require (
	buf.build/gen/go/bufbuild/protovalidate/protocolbuffers/go v1.36.12-20260825204119-511051f7f437.2
	github.com/jhump/protoreflect/v2 v2.0.1
)

require google.golang.org/protobuf v1.36.12 // indirect
