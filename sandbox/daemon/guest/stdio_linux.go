package guest

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// stdio connects a command's standard streams. The files are non-blocking, so that they occupy no
// thread. On a terminal, in and the only element of out are the master side.
type stdio struct {
	in       *os.File
	out      []*os.File // standard output, then standard error
	terminal *os.File
	child    []uintptr // the command's ends
}

func openPipes() (*stdio, error) {
	s := &stdio{}
	for i := range 3 {
		var pipe [2]int
		if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
			s.closeChild()
			s.close()
			return nil, err
		}
		own, child := pipe[0], pipe[1]
		if i == 0 {
			own, child = child, own
		}
		_ = unix.SetNonblock(own, true)
		if f := os.NewFile(uintptr(own), "pipe"); i == 0 {
			s.in = f
		} else {
			s.out = append(s.out, f)
		}
		s.child = append(s.child, uintptr(child))
	}
	return s, nil
}

func openTerminal(size Terminal) (*stdio, error) {
	const flags = unix.O_RDWR | unix.O_NOCTTY | unix.O_CLOEXEC
	fd, err := unix.Open("/dev/ptmx", flags|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	master := os.NewFile(uintptr(fd), "terminal")
	var slave int
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		err = resize(master, size)
	}
	if err == nil {
		slave, err = unix.Open("/dev/pts/"+strconv.Itoa(int(number)), flags, 0)
	}
	if err != nil {
		master.Close()
		return nil, err
	}
	end := uintptr(slave)
	return &stdio{in: master, out: []*os.File{master}, terminal: master, child: []uintptr{end, end, end}}, nil
}

func resize(master *os.File, size Terminal) error {
	return withFD(master, func(fd int) error {
		return unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: size.Rows, Col: size.Columns})
	})
}

// withFD calls f with the file's descriptor, which stays open and non-blocking.
func withFD(file *os.File, f func(fd int) error) error {
	raw, err := file.SyscallConn()
	if err != nil {
		return err
	}
	if closed := raw.Control(func(fd uintptr) { err = f(int(fd)) }); closed != nil {
		return closed
	}
	return err
}

func (s *stdio) closeChild() {
	for i, fd := range s.child {
		if i == 0 || s.terminal == nil {
			unix.Close(int(fd))
		}
	}
}

func (s *stdio) close() {
	for _, f := range append(s.out, s.in) {
		f.Close()
	}
}
