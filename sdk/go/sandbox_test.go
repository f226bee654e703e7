package creto

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// fakeSandbox has one file and one process, which copies its input to its output.
type fakeSandbox struct {
	cretov1.UnimplementedSandboxSessionServiceServer
	cretov1.UnimplementedSandboxProcessServiceServer

	mu       sync.Mutex
	refusals []error // of the first calls of CreateSandbox
	created  []*cretov1.CreateSandboxRequest
	file     []byte
	upload   []byte // not yet complete
	input    []byte
	lost     bool // the response to a write was lost
	closed   bool
	signal   uint32
	timeout  uint32
}

func (f *fakeSandbox) CreateSandbox(_ context.Context, r *cretov1.CreateSandboxRequest) (*cretov1.CreateSandboxResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.created = append(f.created, r); len(f.created) <= len(f.refusals) {
		return nil, f.refusals[len(f.created)-1]
	}
	return &cretov1.CreateSandboxResponse{Sandbox: &cretov1.Sandbox{Claim: 7}}, nil
}

func (f *fakeSandbox) StartProcess(_ context.Context, r *cretov1.StartProcessRequest) (*cretov1.ProcessOutput, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed, f.timeout = !r.GetKeepStdin(), r.GetTimeoutMs()
	return &cretov1.ProcessOutput{Stderr: []byte("started")}, nil
}

// WriteProcess accepts only part of a large write, and loses its first response.
func (f *fakeSandbox) WriteProcess(_ context.Context, r *cretov1.WriteProcessRequest) (*cretov1.WriteProcessResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	data := r.GetData()[uint64(len(f.input))-r.GetOffset():]
	n := min(len(data), 100_000)
	f.input, f.closed = append(f.input, data[:n]...), r.GetClose() && n == len(data)
	if !f.lost {
		f.lost = true
		return nil, unavailable()
	}
	return &cretov1.WriteProcessResponse{NextOffset: uint64(len(f.input))}, nil
}

func (f *fakeSandbox) ReadProcess(_ context.Context, r *cretov1.ReadProcessRequest) (*cretov1.ProcessOutput, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &cretov1.ProcessOutput{
		Stdout: slices.Clone(f.input[r.GetOffset():]), NextOffset: uint64(len(f.input)), Exited: f.closed || f.signal != 0, ExitCode: 3, TimedOut: f.timeout != 0,
	}, nil
}

func (f *fakeSandbox) SignalProcess(_ context.Context, r *cretov1.SignalProcessRequest) (*cretov1.SignalProcessResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.signal = r.GetSignal()
	return &cretov1.SignalProcessResponse{}, nil
}

func (f *fakeSandbox) WriteSandboxFile(_ context.Context, r *cretov1.WriteSandboxFileRequest) (*cretov1.WriteSandboxFileResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(r.GetData()) > sandboxChunk {
		return nil, status.Error(codes.InvalidArgument, "too large")
	}
	if f.upload = append(f.upload[:r.GetOffset()], r.GetData()...); r.GetLast() {
		f.file, f.upload = f.upload, nil
	}
	return &cretov1.WriteSandboxFileResponse{}, nil
}

func (f *fakeSandbox) ReadSandboxFile(_ context.Context, r *cretov1.ReadSandboxFileRequest) (*cretov1.ReadSandboxFileResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	rest := f.file[r.GetOffset():]
	return &cretov1.ReadSandboxFileResponse{Data: slices.Clone(rest[:min(len(rest), sandboxChunk)]), Eof: len(rest) <= sandboxChunk}, nil
}

func (f *fakeSandbox) start(t *testing.T) *Sandboxes {
	t.Helper()
	ca := newCA(t)
	addr := startNode(t, ca, spiffe.RoleNode, func(s *grpc.Server) {
		cretov1.RegisterSandboxSessionServiceServer(s, f)
		cretov1.RegisterSandboxProcessServiceServer(s, f)
	})
	token, err := registry.NewToken(rand.Reader, nhi.ID{2})
	if err != nil {
		t.Fatal(err)
	}
	api, err := dial(t, ca, Options{Addrs: []string{addr}, Token: token}).Sandboxes()
	if err != nil {
		t.Fatal(err)
	}
	return api
}

func TestCreateSandboxRetriesWithOneKey(t *testing.T) {
	f := &fakeSandbox{refusals: []error{unavailable(), pushback(t)}}
	s, err := f.start(t).Create(t.Context(), SandboxOptions{Template: "python", Timeout: time.Millisecond})
	if err != nil || s.ID() != 7 || len(f.created) != 3 {
		t.Fatalf("got %v, %v after %d calls, want sandbox 7 after 3", s, err, len(f.created))
	}
	if first, last := f.created[0], f.created[2]; first.GetIdempotencyKey() == "" || first.GetIdempotencyKey() != last.GetIdempotencyKey() || last.GetTimeoutSeconds() != 1 {
		t.Errorf("got %v and %v, want one key and a timeout of 1 second", first, last)
	}
}

func TestCreateSandboxDoesNotRetryWithoutCapacity(t *testing.T) {
	full, err := status.Convert(pushback(t)).WithDetails(&errdetails.ErrorInfo{Reason: "no_capacity"})
	if err != nil {
		t.Fatal(err)
	}
	f := &fakeSandbox{refusals: []error{full.Err()}}
	_, err = f.start(t).Create(t.Context(), SandboxOptions{Template: "python"})
	e, ok := errors.AsType[*SandboxError](err)
	if !ok || e.Message != "too many" || !errors.Is(err, ErrNoCapacity) || errors.Is(err, ErrNoTemplate) || status.Code(err) != codes.ResourceExhausted {
		t.Errorf("got %v, want no_capacity with its gRPC code", err)
	}
}

func randomBytes(n int) []byte {
	data := make([]byte, n)
	rand.Read(data)
	return data
}

func TestSandboxInputArrivesOnce(t *testing.T) {
	input := randomBytes(2*sandboxChunk + 5)
	r, err := new(fakeSandbox).start(t).Attach(7).Run(t.Context(), Command{Args: []string{"cat"}, Stdin: iotest.DataErrReader(bytes.NewReader(input))})
	if err != nil || r.ExitCode != 3 || !bytes.Equal(r.Stdout, input) || string(r.Stderr) != "started" {
		t.Errorf("got exit code %d, %d of %d bytes, stderr %q, error %v", r.ExitCode, len(r.Stdout), len(input), r.Stderr, err)
	}
}

func TestSandboxCommandTimeout(t *testing.T) {
	r, err := new(fakeSandbox).start(t).Attach(7).Run(t.Context(), Command{Args: []string{"cat"}, Timeout: time.Microsecond})
	if !errors.Is(err, ErrCommandTimeout) || string(r.Stderr) != "started" {
		t.Errorf("got %v and %q, want timed_out and the output so far", err, r.Stderr)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestAbandonedSandboxCommandIsKilled(t *testing.T) {
	idle, input := io.Pipe()
	defer input.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for _, c := range []struct {
		want    error
		command Command
	}{
		{io.ErrUnexpectedEOF, Command{Stdin: io.MultiReader(strings.NewReader("part"), iotest.ErrReader(io.ErrUnexpectedEOF))}},
		{io.ErrClosedPipe, Command{Stdin: idle, Stderr: writerFunc(func([]byte) (int, error) { return 0, io.ErrClosedPipe })}},
		{context.Canceled, Command{Stdin: idle, Stderr: writerFunc(func(p []byte) (int, error) { cancel(); return len(p), nil })}},
	} {
		f := new(fakeSandbox)
		code, err := f.start(t).Attach(7).Exec(ctx, c.command)
		f.mu.Lock()
		if code != -1 || !errors.Is(err, c.want) || f.signal != 9 || f.closed {
			t.Errorf("got %d, %v, signal %d, closed input %v; want -1, %v and SIGKILL", code, err, f.signal, f.closed, c.want)
		}
		f.mu.Unlock()
	}
}

func TestCapturedOutputIsBounded(t *testing.T) {
	var c capture
	_, within := c.Write(make([]byte, MaxCapturedOutput))
	if _, err := c.Write([]byte{0}); within != nil || !errors.Is(err, ErrOutputLimit) {
		t.Errorf("got %v at the limit and %v beyond it", within, err)
	}
}

func TestSandboxFilesInChunks(t *testing.T) {
	s := new(fakeSandbox).start(t).Attach(7)
	for _, size := range []int{2*sandboxChunk + 1, sandboxChunk, 1, 0} {
		want := randomBytes(size)
		var got bytes.Buffer
		err := errors.Join(s.Upload(t.Context(), "f", iotest.HalfReader(bytes.NewReader(want)), 0), s.Download(t.Context(), "f", &got))
		if err != nil || !bytes.Equal(got.Bytes(), want) {
			t.Errorf("got %d of %d bytes, %v", got.Len(), size, err)
		}
	}
}

func TestSandboxPathsMustBeUTF8(t *testing.T) {
	s := new(fakeSandbox).start(t).Attach(7)
	_, listErr := s.ListFiles(t.Context(), "a\xff")
	for _, err := range []error{listErr, s.Upload(t.Context(), "a\xff", strings.NewReader(""), 0), s.Download(t.Context(), "a\xff", io.Discard)} {
		if err == nil || !strings.Contains(err.Error(), `"a\xff" is not valid UTF-8`) {
			t.Errorf("got %v, want an error that names the path", err)
		}
	}
}
