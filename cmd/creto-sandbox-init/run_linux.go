package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"syscall"

	"github.com/creto-systems/creto/sandbox/daemon/guest"
)

func run(fd, oomFD int, processes uint64) error {
	if os.Getpid() != 1 {
		return errors.New("this program runs only as the first process of a sandbox; start one with `creto sandbox run`")
	}
	runtime.GOMAXPROCS(1) // switching threads is slow under gVisor
	var c channel
	var err error
	if c.in, err = openChannel(fd); err != nil {
		return err
	}
	if c.out = c.in; fd == 0 {
		if c.out, err = openChannel(1); err != nil {
			return err
		}
	}
	if oomFD != 0 {
		monitor, err := openChannel(oomFD)
		if err != nil {
			return err
		}
		if err := guest.ServeOOM(monitor); err != nil {
			return err
		}
	}
	_ = syscall.Unlink(guest.TmpPlaceholder) // absent where /tmp is a mount
	address := net.ParseIP(guest.Nameserver)
	udp, err := net.ListenUDP("udp4", &net.UDPAddr{IP: address, Port: 53})
	if err != nil {
		return err
	}
	tcp, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: address, Port: 53})
	if err != nil {
		return err
	}
	return guest.Serve(c, guest.Config{Init: true, Processes: processes, DNS: udp, DNSListener: tcp})
}

// openChannel hides a descriptor from commands, and makes Close interrupt its reads and writes.
func openChannel(fd int) (*os.File, error) {
	syscall.CloseOnExec(fd)
	if err := syscall.SetNonblock(fd, true); err != nil {
		return nil, fmt.Errorf("open the channel on descriptor %d: %w", fd, err)
	}
	return os.NewFile(uintptr(fd), "channel"), nil
}

type channel struct{ in, out *os.File }

func (c channel) Read(p []byte) (int, error)  { return c.in.Read(p) }
func (c channel) Write(p []byte) (int, error) { return c.out.Write(p) }

func (c channel) Close() error {
	c.in.Close()
	c.out.Close()
	return nil
}
