// A separate module, so that programs that import cqrsflow do not depend on what the tools need.
module github.com/cqrsflow/cqrsflow/tools

go 1.26.7

require (
	buf.build/gen/go/bufbuild/protovalidate/protocolbuffers/go v1.36.12-20260825204119-511051f7f437.1
	github.com/jhump/protoreflect/v2 v2.0.0
)

require google.golang.org/protobuf v1.36.12 // indirect
