// Package guest implements both ends of the channel between a sandbox node and the first process
// of a sandbox. The node uses a Client, and creto-sandbox-init calls Serve.
//
// The channel is a yamux session with one stream per command, file operation, DNS lookup and TCP
// connection. The Client treats the other end as hostile: it bounds frames and streams, and closes
// the channel of a guest that exceeds the bounds.
//
// Every sandbox holds this package in memory, so of this module it imports only tartree.
package guest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
)

// The layout of every sandbox.
const (
	UID        = 65532           // also the group ID
	Home       = "/home/sandbox" // HOME and the initial working directory
	RunDir     = "/run/creto"    // for files that the node delivers
	Nameserver = "127.0.0.53"
)

// Limits of one sandbox.
const (
	MaxCommands    = 128       // running at once
	MaxConnections = 128       // tunnels open at once; further connections wait
	MaxChunk       = 256 << 10 // bytes that ReadFile returns
	MaxArgument    = 128 << 10 // Linux's limit for one argument or variable, with its final NUL
	MaxEntries     = 10_000    // in a directory listing
)

// ReservedThreads is what a cgroup's process limit must add for creto-sandbox-init.
const ReservedThreads = 16

// Reasons of an Error.
const (
	ProcessLimit = "process_limit"
	DiskLimit    = "disk_limit"
	NoProgram    = "no_program"
	NoFile       = "no_file"
	ReadOnly     = "read_only"
	FileError    = "file_error"
)

// Error is the failure of one operation. The sandbox remains usable.
type Error struct {
	Reason  string
	Message string // from the guest: at most 1,024 printable characters
}

func (e *Error) Error() string { return e.Message }

func errorf(reason, format string, args ...any) *Error {
	return &Error{Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// ErrClosed is wrapped by errors that mean that the sandbox has ended or violated the protocol.
var ErrClosed = errors.New("the channel to the sandbox is closed")

// Command describes a process to start.
type Command struct {
	Args []string // Args[0] is looked up in the PATH of Env
	// Env holds NAME=VALUE pairs, of which the last for a name applies. PATH, HOME and, on a
	// terminal, TERM have defaults.
	Env      []string
	Dir      string    // absolute, or relative to the working directory
	Terminal *Terminal // nil for pipes; on a terminal all output goes to Stdout

	// Stdout and Stderr receive the output, from one goroutine. The command blocks while they do.
	// Output for a writer that is nil or has failed is discarded.
	Stdout, Stderr io.Writer `json:"-"`
}

// Terminal is the size of a terminal.
type Terminal struct {
	Rows, Columns uint16
}

// File is a directory entry.
type File struct {
	Name string
	Type string // file, directory, symlink or other
	Size uint64
	Mode uint32 // permission bits
}

func (f File) validMode() bool {
	return f.Mode <= 0o777 && slices.Contains([]string{"file", "directory", "symlink", "other"}, f.Type)
}

// Chunk is one call of an upload.
type Chunk struct {
	Upload string // the upload's ID
	Path   string
	Offset uint64
	Data   []byte `json:"-"` // at most MaxChunk bytes
	Mode   uint32 // permission bits; 0 keeps those of an existing file, or means 0644
	Last   bool   // replace Path with the upload
	Cancel bool   // discard the upload instead of writing
}

// Network decides a sandbox's egress. Its methods are called concurrently, with arguments that
// come from the guest: a name is any string of up to 253 bytes, and Connect may name a host or port
// that Resolve never allowed. The context ends when the channel closes.
type Network interface {
	// Resolve returns the TCP ports on which the guest should accept connections for a name. The
	// first 64 are used. If ok is false, the name does not exist for the guest.
	Resolve(ctx context.Context, name string) (ports []uint16, ok bool)
	// Connect serves a connection, which is closed when it returns. conn has a CloseWrite method.
	// Read returns io.EOF only after the guest's half-close.
	Connect(ctx context.Context, name string, port uint16, conn net.Conn)
}

// Config configures the guest side.
type Config struct {
	// Init makes Serve act as PID 1: it reaps every child process and survives signals.
	Init bool
	// Processes, if not 0, limits the processes and threads of commands through RLIMIT_NPROC.
	Processes uint64
	// DNS and DNSListener receive queries over UDP and TCP. Serve closes them.
	DNS         net.PacketConn
	DNSListener net.Listener
	// Root is for tests that run outside a sandbox. Home and RunDir are moved below it.
	Root string
}
