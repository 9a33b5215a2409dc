package routeapi

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/danielgtaylor/huma/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// MessageOf returns the descriptor of a generated protobuf message, or of a pointer to one. It returns nil for any
// other type.
func MessageOf(body reflect.Type) protoreflect.MessageDescriptor {
	if body.Kind() == reflect.Pointer {
		body = body.Elem()
	}

	message, ok := reflect.New(body).Interface().(proto.Message)
	if !ok {
		return nil
	}

	return message.ProtoReflect().Descriptor()
}

// CheckBody returns an error if the API documentation cannot describe a type.
func CheckBody(body reflect.Type) (err error) {
	if MessageOf(body) != nil {
		return nil
	}

	defer func() {
		if problem := recover(); problem != nil { // huma panics at an invalid struct tag
			err = fmt.Errorf("%v", problem)
		}
	}()

	uniqueName := func(t reflect.Type, _ string) string { return t.PkgPath() + t.String() }
	if huma.NewMapRegistry("#/", uniqueName).Schema(body, true /* allowRef */, "" /* hint */) == nil {
		return errors.New("it has no form in JSON")
	}

	return nil
}
