package clitest

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
)

// A Daemon answers each procedure with what stands for it, or with nothing, and notes what it was asked.
type Daemon struct {
	Answers map[string]proto.Message
	mu      sync.Mutex
	asked   strings.Builder
}

func (d *Daemon) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	service, method, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service))
	if err != nil {
		http.NotFound(w, r)
		return
	}
	m := found.(protoreflect.ServiceDescriptor).Methods().ByName(protoreflect.Name(method))
	body, err := io.ReadAll(r.Body)
	stream := m.IsStreamingServer()
	if stream && len(body) >= 5 {
		body = body[5:]
	}
	in, _ := protoregistry.GlobalTypes.FindMessageByName(m.Input().FullName())
	q := in.New().Interface()
	if err = errors.Join(err, proto.Unmarshal(body, q)); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	// Sorted, and without the spaces that protojson adds at random.
	var fields any
	text, _ := protojson.Marshal(q)
	_ = json.Unmarshal(text, &fields)
	text, _ = json.Marshal(fields)
	d.mu.Lock()
	fmt.Fprintf(&d.asked, "→ %s.%s %s\n", service[strings.LastIndexByte(service, '.')+1:], method, text)
	d.mu.Unlock()
	answer, ok := d.Answers[strings.TrimPrefix(r.URL.Path, "/holdfast.v1.")]
	if !ok {
		answer = d.Answers[method]
	}
	out, err := proto.Marshal(answer)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	if !stream {
		w.Header().Set("Content-Type", "application/proto")
		_, _ = w.Write(out)
		return
	}
	w.Header().Set("Content-Type", "application/connect+proto")
	for flags, message := range [][]byte{0: out, 2: []byte("{}")} { // the last one ends the stream
		if message != nil {
			_, _ = w.Write(append(binary.BigEndian.AppendUint32([]byte{byte(flags)}, uint32(len(message))), message...))
		}
	}
}

// Listen serves at a unix socket until the test ends.
func (d *Daemon) Listen(t *testing.T, path string) {
	t.Helper()
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/", d)
	mux.Handle(apiserver.NewRunServiceHandler(newRuns(t, filepath.Dir(path))))
	server := &http.Server{Handler: mux}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { server.Close() })
}

// Asked returns the requests since its last call.
func (d *Daemon) Asked() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	defer d.asked.Reset()
	return d.asked.String()
}
