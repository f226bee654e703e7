package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

func wantError(t *testing.T, err error, code codes.Code, reason string) {
	t.Helper()
	st, got := status.Convert(err), ""
	for _, d := range st.Details() {
		got = d.(*errdetails.ErrorInfo).GetReason()
	}
	if st.Code() != code || got != reason {
		t.Errorf("got %v with reason %q, want %s with reason %q", err, got, code, reason)
	}
}

func shell(claim uint64, id, script string) *cretov1.StartProcessRequest {
	return &cretov1.StartProcessRequest{Claim: claim, ProcessId: id, Command: []string{"sh", "-c", script}}
}

func (w *world) start(r *cretov1.StartProcessRequest) error {
	return w.call("StartProcess", r, new(cretov1.ProcessOutput))
}

// readAll returns the last response, with all output.
func (w *world) readAll(claim uint64, id string) (*cretov1.ProcessOutput, error) {
	for all := new(cretov1.ProcessOutput); ; {
		out := new(cretov1.ProcessOutput)
		if err := w.call("ReadProcess", &cretov1.ReadProcessRequest{Claim: claim, ProcessId: id, Offset: all.NextOffset, WaitMs: 25000}, out); err != nil {
			return all, err
		}
		out.Stdout, out.Stderr = append(all.Stdout, out.Stdout...), append(all.Stderr, out.Stderr...)
		if all = out; out.GetExited() {
			return all, nil
		}
	}
}

func (w *world) run(claim uint64, id, script string) *cretov1.ProcessOutput {
	w.t.Helper()
	must(w.t, w.start(shell(claim, id, script)))
	out, err := w.readAll(claim, id)
	must(w.t, err)
	return out
}

func newSandbox(t *testing.T) *world {
	t.Parallel()
	python := testTemplate("python", 0)
	w := newWorld(t, "", python)
	w.assign(1, python)
	return w
}

func TestRepeatedCallsTakeEffectOnce(t *testing.T) {
	w := newSandbox(t)
	request := shell(1, "a", `echo started >> log; cat; echo "$FROM_IMAGE $OWN" >&2; cat log; exit 3`)
	request.Stdin, request.KeepStdin, request.Env = []byte("ab"), true, map[string]string{"OWN": "2"}
	must(t, errors.Join(w.start(request), w.start(request)))
	wantError(t, w.start(shell(1, "a", "true")), codes.AlreadyExists, "")

	write := func(offset uint64, data string, last bool) (*cretov1.WriteProcessResponse, error) {
		r := new(cretov1.WriteProcessResponse)
		return r, w.call("WriteProcess", &cretov1.WriteProcessRequest{Claim: 1, ProcessId: "a", Offset: offset, Data: []byte(data), Close: last}, r)
	}
	_, err := write(3, "gap", false)
	wantError(t, err, codes.InvalidArgument, "")
	for _, c := range []struct {
		offset, next uint64
		data         string
		last         bool
	}{{2, 4, "cd", false}, {2, 4, "cd", false}, {3, 6, "def", true}, {3, 6, "def", true}} {
		if got, err := write(c.offset, c.data, c.last); err != nil || got.GetNextOffset() != c.next || got.GetClosed() != c.last {
			t.Errorf("write %+v: got %v, %v", c, got, err)
		}
	}
	out, err := w.readAll(1, "a")
	if must(t, err); string(out.GetStdout()) != "abcdefstarted\n" || string(out.GetStderr()) != "1 2\n" || out.GetExitCode() != 3 {
		t.Errorf("got %v, want each input and the start once, and exit code 3", out)
	}
}

func TestProcessErrors(t *testing.T) {
	w := newSandbox(t)
	for range 2 {
		wantError(t, w.start(&cretov1.StartProcessRequest{Claim: 1, ProcessId: "a", Command: []string{"no-such-program"}}), codes.NotFound, "no_program")
	}
	_, err := w.readAll(1, "a")
	wantError(t, err, codes.NotFound, "no_process")
	wantError(t, w.start(shell(1, "a", "true\x00")), codes.InvalidArgument, "")
	wantError(t, w.start(&cretov1.StartProcessRequest{Claim: 1, ProcessId: "a", Command: []string{"true"}, Env: map[string]string{"A=B": "C"}}), codes.InvalidArgument, "")
	wantError(t, w.call("ReadSandboxFile", &cretov1.ReadSandboxFileRequest{Claim: 1, Path: "missing"}, new(cretov1.ReadSandboxFileResponse)), codes.NotFound, "no_file")
	wantError(t, w.start(shell(2, "a", "true")), codes.FailedPrecondition, "node_stopped")
	wantError(t, w.call("Future", new(cretov1.ReadProcessRequest), new(cretov1.ProcessOutput)), codes.Unimplemented, "")
}

func TestTimeoutAndSignal(t *testing.T) {
	w := newSandbox(t)
	request := shell(1, "slow", "sleep 3600")
	request.TimeoutMs = 10
	must(t, errors.Join(w.start(request), w.start(shell(1, "signaled", "sleep 3600"))))
	must(t, w.call("SignalProcess", &cretov1.SignalProcessRequest{Claim: 1, ProcessId: "signaled", Signal: 9}, new(cretov1.SignalProcessResponse)))
	for id, timedOut := range map[string]bool{"slow": true, "signaled": false} {
		if out, err := w.readAll(1, id); err != nil || out.GetExitCode() != 137 || out.GetTimedOut() != timedOut {
			t.Errorf("%s: got %v, %v, want exit code 137 and timed_out = %t", id, out, err, timedOut)
		}
	}
}

func TestOutputBeforeTheEndCanBeRead(t *testing.T) {
	w := newSandbox(t)
	request := shell(1, "a", "echo before; sleep 3600")
	request.WaitMs = 25000
	must(t, w.start(request))
	w.set(func() { w.instances[0].guest.Channel.Close() })
	if got := w.final(1); got.End != kind.EndMemory || got.Message != "too much" {
		t.Errorf("got final sample %+v, want the driver's cause", got)
	}
	out, err := w.readAll(1, "a")
	if wantError(t, err, codes.FailedPrecondition, "memory_limit"); string(out.GetStdout()) != "before\n" {
		t.Errorf("got %v, want the output from before the end", out)
	}
}

func TestEveryCommandIsRecorded(t *testing.T) {
	w := newSandbox(t)
	// No sample is committed until the end, so the digests exceed what one sample holds.
	release := make(chan struct{})
	w.await("the binding", func() bool { return len(w.binds) == 1 })
	w.set(func() { w.intercept = holdUntil(release) })
	const commands = maxProcesses + 2
	for i := range commands {
		w.run(1, strconv.Itoa(i), fmt.Sprint("exit ", i))
	}
	wantError(t, w.start(shell(1, "0", "exit 0")), codes.NotFound, "no_process")
	w.publish(func(s *cretov1.NodeState) { s.Sandboxes[0].Stop = "killed" })
	close(release)
	w.final(1)
	var got []nhi.Digest
	for _, s := range w.samples {
		got = append(got, s.Commands...)
	}
	if len(got) != commands || got[commands-1] != kind.CommandDigest([]string{strconv.Itoa(commands - 1), "sh", "-c", fmt.Sprint("exit ", commands-1)}) {
		t.Errorf("got %d digests, want %d in order, salted with their process IDs", len(got), commands)
	}
}

func TestProcessTableIsBounded(t *testing.T) {
	var table processTable
	for i := range maxProcesses {
		_, err := table.add(strconv.Itoa(i), nhi.Digest{})
		must(t, err)
	}
	_, err := table.add("one more", nhi.Digest{})
	wantError(t, err, codes.FailedPrecondition, "process_limit")

	table.find("1").out.close(&exit{})
	table.find("2").out.close(&exit{})
	_, err = table.find("2").out.read(t.Context(), 0, 0)
	must(t, err)
	for _, evicted := range []string{"2", "1"} { // unread output goes last
		if _, err := table.add("after "+evicted, nhi.Digest{}); err != nil || table.find(evicted) != nil {
			t.Errorf("got %v, want process %s evicted", err, evicted)
		}
	}
}

func TestOutputKeepsStreamsApartUnderBackpressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o output
		var want, got [2]bytes.Buffer
		go func() {
			random := rand.NewChaCha8([32]byte{})
			for i := range 2*maxRuns + 200 {
				data, stream := make([]byte, 1), i%2
				if i >= 2*maxRuns {
					data, stream = make([]byte, random.Uint64()%65536), int(random.Uint64()%2)
				}
				random.Read(data)
				want[stream].Write(data)
				o.stream(t.Context(), stream == 1).Write(data)
			}
			o.close(&exit{code: 7})
		}()
		for offset, exited := uint64(0), false; !exited; {
			synctest.Wait()
			if len(o.data) > maxUnread || len(o.runs) > maxRuns {
				t.Fatalf("got %d bytes in %d runs, want the writer blocked", len(o.data), len(o.runs))
			}
			out, err := o.read(t.Context(), offset, time.Second)
			must(t, err)
			again, err := o.read(t.Context(), offset, time.Second)
			if err != nil || !bytes.HasPrefix(again.Stdout, out.Stdout) || len(out.Stdout)+len(out.Stderr) > maxTransfer {
				t.Fatalf("at offset %d: a repeated read differs, or has too much: %v", offset, err)
			}
			got[0].Write(out.Stdout)
			got[1].Write(out.Stderr)
			offset, exited = out.NextOffset, out.Exited
		}
		if !bytes.Equal(got[0].Bytes(), want[0].Bytes()) || !bytes.Equal(got[1].Bytes(), want[1].Bytes()) {
			t.Error("the output differs from what was written")
		}
		for _, offset := range []uint64{0, 1 << 40} {
			_, err := o.read(t.Context(), offset, 0)
			wantError(t, err, codes.InvalidArgument, "")
		}
	})
}

func TestCommandsWithoutAReaderShareABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table processTable
		start := func(id string, writes, size int) *output {
			p, err := table.add(id, nhi.Digest{})
			must(t, err)
			go func() {
				for i := range writes {
					p.out.stream(t.Context(), i%2 == 1).Write(make([]byte, size))
				}
				p.out.close(&exit{})
			}()
			return &p.out
		}
		wantBuffered := func(o *output, after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if got, _ := o.buffered(); got != want {
				t.Fatalf("got %d bytes buffered, want %d", got, want)
			}
		}
		first := start("first", 1, maxUnread+maxBacklog)
		wantBuffered(first, 0, maxUnread)
		wantBuffered(first, readerTimeout, maxUnread+maxBacklog)

		const lines, width = 2 * maxRuns, 64
		second := start("second", lines, width)
		wantBuffered(second, time.Minute, maxUnread)
		table.evict()
		wantBuffered(second, readerTimeout, lines*width)

		stderr := 0
		for out := new(cretov1.ProcessOutput); !out.Exited; stderr += len(out.Stderr) {
			var err error
			out, err = second.read(t.Context(), out.NextOffset, 0)
			must(t, err)
		}
		if left := table.backlog.Load(); stderr != lines*width/2 || left != 0 {
			t.Errorf("got %d bytes of stderr and a backlog of %d, want half of the output and no backlog", stderr, left)
		}
	})
}

func TestInputWaitsForASlowReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var in input
		r, w := io.Pipe()
		go in.copyTo(w)
		write := func(offset uint64, want uint64) {
			t.Helper()
			if got, err := in.write(context.Background(), offset, []byte{'0' + byte(offset)}, offset == 2); err != nil || got.NextOffset != want || got.Closed != (want == 3) {
				t.Fatalf("at offset %d: got %v, %v, want %d bytes accepted", offset, got, err, want)
			}
		}
		write(0, 1)
		write(1, 2)
		write(2, 2) // times out
		read := make(chan []byte)
		go func() { data, _ := io.ReadAll(r); read <- data }()
		write(2, 3)
		if got := <-read; string(got) != "012" {
			t.Errorf("got %q, want 012", got)
		}
	})
}
