package guest

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"
)

// helloTimeout is how long the guest waits for the node to finish Connect. The node's own limit
// for a start is no longer, and begins earlier.
//
// A runtime can miss that the node died during the boot: a containerd shim keeps the input open
// until the node has started the task.
const helloTimeout = time.Minute

type server struct {
	Config
	orphaned  *time.Timer // closes the session unless the node finishes Connect
	children  *children
	uploads   uploads
	transfers transfers
	renames   renames
	workDir   atomic.Pointer[string] // nil means Home
}

// Serve runs the guest side until the channel closes, and then kills the running commands. It also
// returns if no node has connected after a minute.
func Serve(channel io.ReadWriteCloser, config Config) error {
	defer config.DNS.Close()
	defer config.DNSListener.Close()
	srv := &server{Config: config, children: newChildren(config.Init, config.Processes), uploads: uploads{byID: map[string]*upload{}}}
	defer srv.children.killAll()
	session, err := yamux.Server(channel, muxConfig(maxStreams))
	if err != nil {
		return err
	}
	defer session.Close()
	srv.orphaned = time.AfterFunc(helloTimeout, func() { session.Close() })
	defer srv.orphaned.Stop()
	tunnels := newTunnels(session)
	defer tunnels.close()
	dns := &dnsServer{lookup: tunnels.lookup}
	go dns.serveUDP(config.DNS)
	go dns.serveTCP(config.DNSListener)
	for {
		conn, err := session.AcceptStream()
		if errors.Is(err, io.EOF) || errors.Is(err, yamux.ErrSessionShutdown) {
			return nil
		} else if err != nil {
			return err
		}
		go srv.serve(&stream{Conn: conn})
	}
}

func (srv *server) serve(s *stream) {
	defer s.Close()
	var req request
	if s.receive(&req, maxRequest) != nil {
		return
	}
	var frames []byte
	var failure *Error
	switch req.Op {
	case opHello:
		// The request may predate the boot. The node closes the stream when it has read the reply,
		// which shows that it is still alive.
		if s.send(appendMessage(nil, reply{Version: protocolVersion})) == nil {
			_, _ = s.next()
			srv.orphaned.Stop()
		}
		return
	case opStart:
		frames, failure = srv.run(s, req.Process, req.Command)
	case opSignal:
		srv.children.control(req.Process, req.Signal, req.Terminal)
	case opRead:
		frames, failure = readFile(srv.resolve(req.Path), req.Offset)
	case opWrite:
		data, err := io.ReadAll(s)
		if err != nil {
			return
		}
		failure = writeFile(srv.resolve(req.Path), req.Offset, data, req.Mode)
	case opUpload, opExtract:
		var err error
		if req.Chunk.Data, err = io.ReadAll(s); err != nil {
			return
		}
		if name := srv.resolve(req.Chunk.Path); req.Op == opUpload {
			failure = srv.uploads.write(name, req.Chunk)
		} else {
			failure = changeError("write", name, srv.transfers.write(name, req.Chunk))
		}
	case opPack:
		frames, failure = srv.readArchive(srv.resolve(req.Path), req.ID, req.Offset)
	case opStat:
		frames, failure = statFile(srv.resolve(req.Path))
	case opMkdir:
		name := srv.resolve(req.Path)
		failure = changeError("create", name, os.MkdirAll(name, 0o755))
	case opRemove:
		failure = removeFile(srv.resolve(req.Path), req.Recursive)
	case opRename:
		failure = srv.renames.rename(req.ID, srv.resolve(req.Path), srv.resolve(req.NewPath))
	case opChdir:
		if req.Path != "" {
			failure = srv.chdir(req.Path, req.NeedWrite)
		}
		if failure == nil {
			frames = appendMessage(nil, reply{Path: srv.absolute("")})
		}
	case opList:
		frames, failure = listFiles(srv.resolve(req.Path))
	default:
		failure = errorf(FileError, "unknown operation %q", req.Op)
	}
	if failure != nil {
		failure = sanitize(failure) // a long path must not exceed the node's limit for messages
	}
	if frames == nil {
		frames = appendMessage(nil, reply{Error: failure})
	}
	_ = s.send(frames)
}

// absolute makes a path absolute, and reads a leading "~" as Home. It leaves ".." to the kernel,
// which knows about symbolic links.
func (srv *server) absolute(name string) string {
	dir := *cmp.Or(srv.workDir.Load(), new(Home))
	switch {
	case name == "":
		return dir
	case strings.HasPrefix(name+"/", "~/"):
		return Home + name[1:]
	case !path.IsAbs(name):
		return strings.TrimSuffix(dir, "/") + "/" + strings.TrimPrefix(name, "./")
	}
	return name
}

// resolve returns the path to pass to the kernel.
func (srv *server) resolve(name string) string {
	name = srv.absolute(name)
	if strings.HasPrefix(name+"/", Home+"/") || strings.HasPrefix(name+"/", RunDir+"/") {
		return srv.Root + name
	}
	return name
}
