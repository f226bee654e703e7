package driver

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strconv"

	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	initPath  = "/.creto-init"
	hostname  = "sandbox"
	openFiles = 16384
	cpuPeriod = 100_000 // microseconds

	// initThreads is the part of RLIMIT_NPROC that creto-sandbox-init withholds from commands.
	initThreads = 64
	// oomScoreAdj makes a host that is out of memory kill a sandbox before the node.
	oomScoreAdj = 1000
)

// OCIOptions is what a driver adds to a Spec.
type OCIOptions struct {
	Rootfs string // Bundle.Rootfs
	Init   string // absolute path of creto-sandbox-init on the host
	Cgroup string // Cgroup.Path
	// ChannelFD is the channel's descriptor in the instance. 0 means standard input and output.
	ChannelFD int
	// SharedKernel says that the instance runs on the host's kernel, where RLIMIT_NPROC would count
	// the processes of all instances together. The cgroup then enforces the process limit.
	SharedKernel bool
	// WritableRoot says that the driver has put a private layer of DiskSize bytes over the image.
	WritableRoot bool
	// OOMFD, if not 0, is the descriptor on which the first process runs guest.ServeOOM.
	OOMFD int
}

// OCISpec returns the runtime configuration of an instance. It has no annotations and takes
// nothing from the image's configuration, because both can change how a runtime isolates.
func OCISpec(spec Spec, o OCIOptions) *specs.Spec {
	r := spec.Resources
	args := []string{initPath, "-fd", strconv.Itoa(o.ChannelFD)}
	rlimits := []specs.POSIXRlimit{{Type: "RLIMIT_CORE"}, {Type: "RLIMIT_NOFILE", Soft: openFiles, Hard: openFiles}}
	tasks := int64(r.Processes + guest.ReservedThreads)
	if !o.SharedKernel {
		args = append(args, "-processes", strconv.FormatUint(r.Processes, 10))
		rlimits = append(rlimits, specs.POSIXRlimit{Type: "RLIMIT_NPROC", Soft: r.Processes + initThreads, Hard: r.Processes + initThreads})
		tasks = hostTasks(r)
	}
	if o.OOMFD != 0 {
		args = append(args, "-oom-fd", strconv.Itoa(o.OOMFD))
	}
	mounts := []specs.Mount{
		{Destination: "/proc", Type: "proc", Source: "proc", Options: []string{"nosuid", "noexec", "nodev"}},
		{Destination: "/dev", Type: "tmpfs", Source: "tmpfs", Options: []string{"nosuid", "mode=0755", "size=65536"}},
		{Destination: "/dev/pts", Type: "devpts", Source: "devpts", Options: []string{"nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620"}},
		{Destination: "/sys", Type: "sysfs", Source: "sysfs", Options: []string{"nosuid", "noexec", "nodev", "ro"}},
		readOnlyBind(o.Init, initPath),
	}
	mounts = append(mounts, scratchMounts(r, o.WritableRoot)...)
	for _, dir := range spec.Rootfs.HostDirs {
		mounts = append(mounts, readOnlyBind(dir, dir))
	}
	return &specs.Spec{
		Version:  "1.1.0",
		Hostname: hostname,
		Root:     &specs.Root{Path: o.Rootfs, Readonly: !o.WritableRoot},
		Mounts:   mounts,
		Process: &specs.Process{
			Args: args, Cwd: "/", Env: []string{"HOME=" + guest.Home},
			User:            specs.User{UID: guest.UID, GID: guest.UID},
			Capabilities:    &specs.LinuxCapabilities{},
			NoNewPrivileges: true,
			Rlimits:         rlimits,
			OOMScoreAdj:     new(oomScoreAdj),
		},
		Linux: &specs.Linux{
			CgroupsPath: o.Cgroup,
			Namespaces: []specs.LinuxNamespace{
				{Type: specs.PIDNamespace}, {Type: specs.NetworkNamespace}, {Type: specs.IPCNamespace},
				{Type: specs.UTSNamespace}, {Type: specs.MountNamespace},
			},
			// The first process listens on ports such as 53 and 443 without a capability.
			Sysctl: map[string]string{"net.ipv4.ip_unprivileged_port_start": "0"},
			Resources: &specs.LinuxResources{
				Devices: []specs.LinuxDeviceCgroup{{Allow: false, Access: "rwm"}},
				Memory:  &specs.LinuxMemory{Limit: new(int64(r.Memory))},
				CPU:     &specs.LinuxCPU{Quota: new(int64(cpuQuota(r))), Period: new(uint64(cpuPeriod))},
				Pids:    &specs.LinuxPids{Limit: &tasks},
			},
			MaskedPaths: []string{
				"/proc/acpi", "/proc/asound", "/proc/interrupts", "/proc/kcore", "/proc/keys", "/proc/latency_stats",
				"/proc/sched_debug", "/proc/scsi", "/proc/timer_list", "/sys/devices/virtual/powercap", "/sys/firmware",
			},
			ReadonlyPaths: []string{"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"},
		},
	}
}

// readOnlyBind is not recursive, because mounts below the source would stay writable.
func readOnlyBind(source, destination string) specs.Mount {
	return specs.Mount{Destination: destination, Type: "bind", Source: source, Options: []string{"bind", "ro", "nosuid", "nodev"}}
}

func cpuQuota(r kind.Resources) uint64 { return r.CPU * cpuPeriod / 1000 }

// hostTasks limits the host's threads of an instance that has its own kernel. gVisor uses up to
// three for a process of the guest, and crashes if it cannot create one.
func hostTasks(r kind.Resources) int64 { return int64(256 + 4*(r.Processes+initThreads)) }

// ConfigDigest returns kind.Runtime.Config for an instance. runtime lists what else decides the
// isolation, such as flags and the digests of binaries. The host's paths are left out, so that equal
// configurations have equal digests on all nodes.
func ConfigDigest(spec Spec, o OCIOptions, runtime ...string) string {
	o.Rootfs, o.Init, o.Cgroup = "", "", ""
	raw, _ := json.Marshal([]any{runtime, OCISpec(spec, o)}) // these types cannot fail
	sum := sha256.Sum256(raw)
	return hex.EncodeToString(sum[:])
}
