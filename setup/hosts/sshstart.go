package hosts

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/internal/tartree"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/consent"
	"github.com/creto-systems/creto/setup/spec"
)

// copyMarker is in a host's directory until all of its node's files are.
const copyMarker = hostDir + "/copy-incomplete"

// checkHost makes sure that host i can take a new node. keySum is the SHA-256 of that node's key file,
// or empty if it has none yet. It reports whether the host already has the whole node.
func (d *sshDriver) checkHost(ctx context.Context, i int, keySum string) (hasNode bool, err error) {
	statements := []string{`for p in sha256sum systemctl tar; do command -v $p >/dev/null || fail "it lacks the program $p; install it"; done`}
	if d.Package == "" {
		statements = append(statements, `command -v creto >/dev/null || fail "Creto is not installed; pass its deb or rpm with --package FILE"`)
	}
	key := hostDir + "/" + datadir.NodeKeyFile
	found, err := d.ssh(ctx, i, d.asRoot(append(statements,
		fmt.Sprintf(`test -e %s || exit 0`, key),
		fmt.Sprintf(`test -e %s || sha256sum %s | cut -c 1-64`, copyMarker, key))...), nil)
	if err != nil {
		return false, err
	}
	if found != "" && found != keySum {
		return false, fmt.Errorf("%s has another node in %s; if that node is no longer needed, stop it and empty the directory", d.File.Hosts[i], hostDir)
	}
	return found != "", d.checkPackageOn(ctx, i)
}

func (d *sshDriver) CheckEmpty(ctx context.Context, hosts []int) (err error) {
	for _, i := range hosts {
		_, problem := d.checkHost(ctx, i, "")
		err = errors.Join(err, problem)
	}
	if err != nil {
		return err
	}
	d.checkBuckets(ctx, hosts)
	return d.checkClocks(ctx, hosts)
}

// checkClocks refuses new hosts with which the cluster could not certify time, and warns of fewer.
func (d *sshDriver) checkClocks(ctx context.Context, hosts []int) error {
	if d.File.Node.Time.MaxError != 0 { // the nodes do not need the kernel's word
		return nil
	}
	var unsure []string
	for _, i := range hosts {
		switch answer, err := d.ssh(ctx, i, d.asRoot("timedatectl show -p NTPSynchronized --value 2>/dev/null || true"), nil); {
		case err != nil:
			return err
		case answer == "no":
			unsure = append(unsure, d.File.Hosts[i])
		case answer != "yes":
			d.Log("note: the clock of %s was not checked, because timedatectl does not work there.", d.File.Hosts[i])
		}
	}
	problem := fmt.Errorf("the clock is not synchronized on %s; start a time daemon such as chrony, or state the clocks' error with node: {time: {max_error: 100ms}}",
		strings.Join(unsure, ", "))
	if 2*len(unsure) >= len(d.File.Hosts) {
		return problem
	}
	if len(unsure) > 0 {
		d.Log("warning: %v", problem)
	}
	return nil
}

func (d *sshDriver) PlanStart(hosts []int) (plan Plan) {
	for _, i := range hosts {
		id := consent.ID{Verb: consent.CopyNode, Object: d.File.Hosts[i]}
		plan.Changes = append(plan.Changes, id.Describe("copy %s to %s, and start it", d.dirs.names[i], d.File.Hosts[i]))
		plan.Apply = func(ctx context.Context) error { return d.startNodes(ctx, hosts) }
	}
	return plan
}

func (d *sshDriver) startNodes(ctx context.Context, hosts []int) error {
	if _, err := d.refreshNodeDirs(); err != nil {
		return err
	}
	for _, i := range hosts {
		if err := d.moveNode(ctx, i); err != nil {
			return err
		}
		start := d.asRoot(`systemctl start creto || { journalctl -u creto -n 10 -o cat >&2; exit 1; }`)
		if _, err := d.ssh(ctx, i, start, nil); err != nil {
			return err
		}
		d.Log("Started the node on %s.", d.File.Hosts[i])
	}
	return d.Await(ctx, "the new nodes", func(error) bool { return true }, func() error {
		for _, i := range hosts {
			if p := d.Probe(ctx, d.File.GRPCAddrs()[i])[0]; !p.Answered() {
				return fmt.Errorf("%w: the node at %s has started, but does not answer; open that port to this machine: %w", ErrDown, p.Addr, p.err)
			}
		}
		return nil
	})
}

// moveNode installs the package and a node's directory on its host, and deletes the directory here.
func (d *sshDriver) moveNode(ctx context.Context, i int) error {
	key, err := datadir.ReadFile(filepath.Join(d.NodeDir(i), datadir.NodeKeyFile), spec.MaxKeySize)
	if err != nil {
		return err
	}
	copied, err := d.checkHost(ctx, i, fmt.Sprintf("%x", sha256.Sum256(key)))
	if err != nil {
		return err
	}
	if err := d.installPackageOn(ctx, i); err != nil {
		return err
	}
	if !copied {
		archive, w := io.Pipe()
		defer archive.Close()
		go func() { w.CloseWithError(tartree.Pack(w, d.NodeDir(i), nil)) }()
		unpack := "sudo -n -u creto sh -c " + d.Quote("touch "+copyMarker+" && tar -xm -C "+hostDir)
		if _, err := d.ssh(ctx, i, unpack, archive); err != nil {
			return err
		}
	}
	// This is a second command, because tar accepts an archive that breaks off between two files.
	if _, err := d.ssh(ctx, i, d.asRoot("rm -f "+copyMarker, "sync -f "+hostDir, "systemctl enable --quiet creto"), nil); err != nil {
		return err
	}
	return os.RemoveAll(d.NodeDir(i))
}
