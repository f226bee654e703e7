package guest

import (
	"errors"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	// maxPipe is the most that an unprivileged process can make a pipe hold.
	maxPipe = 1 << 20
	ctrlD   = 4
)

// run runs a command, copies its streams and returns the frame with its exit code.
func (srv *server) run(s *stream, id uint64, cmd *Command) ([]byte, *Error) {
	ch, files, failure := srv.start(id, cmd)
	if failure != nil {
		return nil, failure
	}
	defer srv.children.forget(id)
	_ = s.send(appendMessage(nil, reply{}))
	go func() {
		copyInput(s, files)
		// The node closes the stream before the command's end only if it has abandoned the command.
		srv.children.control(id, int(unix.SIGKILL), nil)
		s.Close()
	}()
	var copying sync.WaitGroup
	for i, f := range files.out {
		copying.Go(func() { copyOutput(s, frameData+byte(i), f) })
	}
	code := <-ch.exitCode
	for _, f := range files.out {
		_ = f.SetReadDeadline(time.Unix(1, 0))
	}
	copying.Wait()
	if files.terminal == nil {
		files.in.Close()
	}
	for _, f := range files.out {
		// Background processes keep the other end, and must neither block nor get SIGPIPE.
		go func() {
			_ = f.SetReadDeadline(time.Time{})
			_, _ = io.Copy(io.Discard, f)
			f.Close()
		}()
	}
	return appendMessage(nil, reply{ExitCode: code}), nil
}

func (srv *server) start(id uint64, cmd *Command) (*child, *stdio, *Error) {
	if cmd == nil || len(cmd.Args) == 0 {
		return nil, nil, errorf(NoProgram, "the command is empty")
	}
	dir := srv.resolve(cmd.Dir)
	if err := unix.Access(dir+"/.", unix.X_OK); err != nil {
		return nil, nil, fileError("enter working directory", dir, err)
	}
	defaults := []string{"PATH=" + defaultPath, "HOME=" + srv.resolve(Home)}
	if cmd.Terminal != nil {
		defaults = append(defaults, "TERM=xterm-256color")
	}
	env, searchPath := mergeEnv(append(defaults, cmd.Env...))
	program, ok := lookPath(cmd.Args[0], searchPath, dir)
	if !ok {
		return nil, nil, errorf(NoProgram, "program %q was not found in PATH (%s)", cmd.Args[0], searchPath)
	}
	var files *stdio
	var err error
	if cmd.Terminal != nil {
		files, err = openTerminal(*cmd.Terminal)
	} else {
		files, err = openPipes()
	}
	if err != nil {
		return nil, nil, errorf(ProcessLimit, "open the standard streams of %s: %v", program, err)
	}
	defer files.closeChild()
	ch, err := srv.children.start(id, program, cmd.Args, &syscall.ProcAttr{
		Dir: dir, Env: env, Files: files.child, Sys: &syscall.SysProcAttr{Setsid: true, Setctty: cmd.Terminal != nil},
	}, files.terminal)
	if err == nil {
		return ch, files, nil
	}
	files.close()
	if err == unix.ENAMETOOLONG && slices.ContainsFunc(slices.Concat(cmd.Args, env), func(s string) bool { return len(s) >= MaxArgument }) {
		err = unix.E2BIG // as Linux reports it; gVisor does not
	}
	switch err {
	case unix.E2BIG:
		return nil, nil, errorf(FileError, "start %.256s: an argument or environment variable is too long (the limits are %d KiB each and about 2 MiB in total); "+
			"write the data to a file, or pass it on standard input", program, MaxArgument>>10)
	case unix.EAGAIN:
		return nil, nil, errorf(ProcessLimit, "start %s: the sandbox's process limit is reached; end processes or raise the limit", program)
	case unix.ENOENT, unix.ENOTDIR, unix.EACCES, unix.EISDIR, unix.ENOEXEC:
		return nil, nil, errorf(NoProgram, "start %s: %v", program, err)
	}
	return nil, nil, errorf(FileError, "start %s: %v", program, err)
}

// mergeEnv keeps the last value of each name, and also returns that of PATH.
func mergeEnv(pairs []string) (env []string, searchPath string) {
	index := map[string]int{}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		if i, ok := index[name]; ok {
			env[i] = pair
		} else {
			index[name], env = len(env), append(env, pair)
		}
		if name == "PATH" {
			searchPath = value
		}
	}
	return env, searchPath
}

func lookPath(name, searchPath, dir string) (string, bool) {
	if strings.Contains(name, "/") {
		return name, true
	}
	for entry := range strings.SplitSeq(searchPath, ":") {
		if !path.IsAbs(entry) {
			entry = path.Join(dir, entry)
		}
		program := path.Join(entry, name)
		if info, err := os.Stat(program); err == nil && info.Mode().IsRegular() && unix.Access(program, unix.X_OK) == nil {
			return program, true
		}
	}
	return "", false
}

// copyInput copies standard input, and returns when the stream is closed.
func copyInput(s *stream, files *stdio) {
	buf := make([]byte, 8<<10)
	last, open := byte('\n'), true
	for {
		n, err := s.Read(buf)
		if n > 0 && open {
			last = buf[n-1]
			if _, err := files.in.Write(buf[:n]); err != nil {
				open = false
				go s.CloseWrite() // tells the node; it can wait behind output
			}
		}
		if err == io.EOF {
			break
		} else if err != nil {
			return
		}
	}
	switch {
	case files.terminal == nil:
		files.in.Close()
	case last == '\n' || last == '\r':
		_, _ = files.in.Write([]byte{ctrlD})
	default:
		_, _ = files.in.Write([]byte{ctrlD, ctrlD}) // the first only completes the line
	}
	_, _ = io.Copy(io.Discard, s.Conn)
}

// copyOutput copies until the end of f. After f's deadline it copies only what f already holds.
func copyOutput(s *stream, kind byte, f *os.File) {
	buf := make([]byte, maxData)
	var frame []byte
	send := func(n int) {
		if n > 0 {
			frame = appendFrame(frame[:0], kind, buf[:n])
			_ = s.send(frame)
		}
	}
	var err error
	for err == nil {
		var n int
		n, err = f.Read(buf)
		send(n)
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return
	}
	_ = withFD(f, func(fd int) error {
		for left := maxPipe; left > 0; {
			n, err := unix.Read(fd, buf)
			if err == unix.EINTR {
				continue
			} else if n <= 0 {
				break
			}
			send(n)
			left -= n
		}
		return nil
	})
}
