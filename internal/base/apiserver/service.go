// Package apiserver serves the API, for the daemons of this program. Each service has the names of its procedures, an
// interface and a constructor in services.go, which make generate writes.
//
// They do what the handlers in api/holdfast/v1 do. But whoever imports that package compiles its clients too, which
// takes half a minute.
package apiserver

import (
	"errors"
	"net/http"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// A service passes each request to the handler of its procedure.
type service struct {
	methods  protoreflect.MethodDescriptors
	options  []connect.HandlerOption
	handlers map[string]http.Handler
}

func newService(name protoreflect.FullName, options []connect.HandlerOption) *service {
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	if err != nil {
		panic(err) // the name and the registry come from the same .proto file
	}
	methods := found.(protoreflect.ServiceDescriptor).Methods()
	return &service{methods: methods, options: options, handlers: map[string]http.Handler{}}
}

// optionsOf the handler of a method. Interceptors read its schema and its level.
func (s *service) optionsOf(method protoreflect.Name, level connect.IdempotencyLevel) connect.HandlerOption {
	return connect.WithHandlerOptions(
		connect.WithSchema(s.methods.ByName(method)),
		connect.WithIdempotency(level),
		connect.WithHandlerOptions(s.options...),
	)
}

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	handler, known := s.handlers[r.URL.Path]
	if !known {
		http.NotFound(w, r)
		return
	}
	handler.ServeHTTP(w, r)
}

func unimplemented(method string) error {
	return connect.NewError(connect.CodeUnimplemented, errors.New(method+" is not implemented"))
}
