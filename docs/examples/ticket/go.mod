// `go mod tidy` adds what is required.
module example.com/shop

go 1.27.0

tool github.com/cqrsflow/cqrsflow/cmd/protogo

replace github.com/cqrsflow/cqrsflow => ../../..
