// A separate module, so that programs that import cqrsflow do not depend on what the tools need.
module github.com/cqrsflow/cqrsflow/tools

go 1.27.0

require (
	buf.build/gen/go/bufbuild/protovalidate/protocolbuffers/go v1.36.12-20261204210525-474a40234d2e.2
	github.com/jhump/protoreflect/v2 v2.0.1
	google.golang.org/genproto v0.0.0-20261221170044-6871568f69e5
	google.golang.org/protobuf v1.36.12
)
