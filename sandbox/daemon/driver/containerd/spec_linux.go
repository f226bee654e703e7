package containerd

import (
	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/creto-systems/creto/sandbox/batch/backend"
	"github.com/creto-systems/creto/sandbox/daemon/driver"
)

func ociSpec(spec driver.Spec, o driver.OCIOptions) *specs.Spec {
	s := driver.OCISpec(spec, o)
	if o.SharedKernel {
		// The node's cgroup has these limits. A copy in the subgroup would take its OOM events.
		s.Linux.Resources.Memory, s.Linux.Resources.CPU = nil, nil
		s.Linux.Seccomp = seccomp()
	}
	return s
}

// seccomp returns the filter of batch runs. It lists no architectures, which leaves only the native one.
func seccomp() *specs.LinuxSeccomp {
	deny := func(errno unix.Errno, names []string, args ...specs.LinuxSeccompArg) specs.LinuxSyscall {
		return specs.LinuxSyscall{Names: names, Action: specs.ActErrno, ErrnoRet: new(uint(errno)), Args: args}
	}
	// A filter cannot see the flags of clone3. Libraries fall back to clone.
	rules := []specs.LinuxSyscall{deny(unix.EPERM, backend.DeniedSyscalls()), deny(unix.ENOSYS, []string{"clone3"})}
	for _, flag := range backend.NamespaceFlags() {
		rules = append(rules, deny(unix.EPERM, []string{"clone"}, specs.LinuxSeccompArg{Value: flag, ValueTwo: flag, Op: specs.OpMaskedEqual}))
	}
	return &specs.LinuxSeccomp{DefaultAction: specs.ActAllow, Syscalls: rules}
}
