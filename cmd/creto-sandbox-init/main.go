// Command creto-sandbox-init is the first process of a sandbox. It runs commands, transfers files
// and forwards egress for the sandbox node that started it, and exits when the node disconnects.
package main

import (
	"flag"
	"fmt"
	"os"
)

func main() {
	fd := flag.Int("fd", 0, "descriptor of the channel to the node (default: standard input and output)")
	processes := flag.Uint64("processes", 0, "limit the processes and threads of commands")
	oomFD := flag.Int("oom-fd", 0, "descriptor on which the node asks to kill the largest process")
	flag.Parse()
	if err := run(*fd, *oomFD, *processes); err != nil {
		fmt.Fprintln(os.Stderr, "creto-sandbox-init:", err)
		os.Exit(1)
	}
}
