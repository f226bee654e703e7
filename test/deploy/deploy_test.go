//go:build linux

package deploy

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/docs"
	"github.com/creto-systems/creto/test/hosts"
	"github.com/creto-systems/creto/test/internal/idp"
	"github.com/creto-systems/creto/test/lane"
)

const (
	deployGuide = "docs/handbook/deploy.md"
	setupPage   = "docs/reference/setup.md"
	replacePage = "docs/runbooks/replace-a-node.md"
	restorePage = "docs/runbooks/restore.md"
	rotatePage  = "docs/runbooks/rotate-recovery.md"
	changesPage = "docs/operations/changes.md"
	upgradePage = "docs/operations/upgrade.md"
	manualPage  = "docs/operations/manual-deployment.md"
)

// TestDeployGuide runs the guide on a workstation next to three empty hosts, with a real OpenID Connect
// provider. The model provider and Claude Code are stand-ins; test/clients runs the real client.
func TestDeployGuide(t *testing.T) {
	lane.System(t)
	s := newSite(t)
	guide, files := s.prepareGuide()
	s.startServers(servers...)
	s.follow(s.workstation(), read(t, "testdata/providers.sh")+withoutBucket+guide+
		commands(t, setupPage, "sh keys")+read(t, "testdata/check-setup.sh"), files...)
}

// TestDeployWithRPM runs the guide with the rpm. The hosts are Debian's, with its build of rpm.
func TestDeployWithRPM(t *testing.T) {
	lane.Long(t)
	lane.Program(t, "rpmbuild")
	s := newSite(t)
	guide, files := s.prepareGuide()
	s.startServers(servers...)
	const again = "creto setup creto.yaml --package creto_*.rpm 2>&1 | tee run.txt\ngrep 'the cluster matches' run.txt\n"
	s.follow(s.workstation(), read(t, "testdata/providers.sh")+withoutBucket+read(t, "testdata/rpm.sh")+strings.ReplaceAll(guide, ".deb", ".rpm")+again,
		append(files, strings.TrimSuffix(s.deb, ".deb")+".rpm")...)
}

// withoutBucket removes the guide's bucket, which TestRecoveryRunbooks has.
const withoutBucket = "sed -i 's/^backups:.*/backups: none/' creto.yaml\n"

// TestRecoveryRunbooks runs the guide with backups and an archive in SeaweedFS. It then follows the
// runbooks to replace two hosts, to test a restore, and to come back after every host is lost.
func TestRecoveryRunbooks(t *testing.T) {
	lane.Long(t)
	weed, err := filepath.EvalSymlinks(lane.Program(t, cmp.Or(os.Getenv("CRETO_SEAWEEDFS"), "weed")))
	if err != nil {
		t.Fatal(err)
	}
	s := newSite(t)
	guide, files := s.prepareGuide()
	for step, page := range map[string]string{
		"replace": replacePage, "wiped": replacePage, "test": restorePage, "restore": restorePage, "monitor": setupPage,
	} {
		guide += "runbook_" + step + "() {\n" + commands(t, page, "sh "+step) + "}\n"
	}
	s.startServers(append(servers, "192.0.2.14")...)
	s.follow(s.workstation(), read(t, "testdata/providers.sh")+read(t, "testdata/bucket.sh")+guide+read(t, "testdata/recovery.sh"),
		append(files, weed)...)
}

// TestChangesUnderLoad starts the latest release from a deb. While clients stream, it upgrades the
// cluster, replaces a provider's key and the certificate, and rotates the recovery file, each with the
// documented command. It then lets updates fail, replaces a host, and restores a backup from before the
// rotation.
func TestChangesUnderLoad(t *testing.T) {
	lane.Long(t)
	s := newSite(t)
	s.limit = 30 * time.Minute
	release, err := cluster.ReleaseBinary(t.TempDir(), cluster.LatestRelease)
	if err != nil {
		t.Fatal(err)
	}
	_, files := s.prepareGuide()
	script := "RELEASE=" + filepath.Base(release) + "\n"
	for step, page := range map[string]string{
		"setup": upgradePage, "setup-finalize": upgradePage, "change": changesPage, "rotate": rotatePage, "replace": replacePage,
	} {
		script += "guide_" + step + "() {\n" + commands(t, page, "sh "+step) + "}\n"
	}
	s.startServers(append(servers, "192.0.2.14")...)
	s.follow(s.workstation(), read(t, "testdata/providers.sh")+withoutBucket+script+read(t, "testdata/changes.sh"),
		append(files, release, "testdata/streams.sh")...)
}

// prepareGuide returns the commands of the deployment guide, and the files that they need.
func (s *site) prepareGuide() (script string, files []string) {
	t := s.t
	lane.Program(t, "openssl")
	provider := filepath.Dir(idp.Script(t))
	// The provider's scripts find their packages by their place in the repository.
	tools := filepath.Join(t.TempDir(), "tools")
	s.run("mkdir", "-p", tools+"/bin", tools+"/test/internal/idp")
	s.run("cp", "-rL", "../../bin/idp", tools+"/bin")
	s.run("cp", "-r", provider, tools+"/test/internal/idp")
	file := filepath.Join(t.TempDir(), "creto.yaml")
	// Nobody here has a passkey to approve prices or the rule of two admins.
	const twoAdmins = "admins: [platform-lead, deputy@example.com]\n"
	before, after, found := strings.Cut(commands(t, deployGuide, "yaml"), twoAdmins)
	if !found {
		t.Fatalf("the file in %s lacks %q", deployGuide, twoAdmins)
	}
	write(t, file, before+"admins: [platform-lead]\ntwo_admins: false\n"+after)

	guide := "{\n" + commands(t, deployGuide, "sh workstation") + "} | tee first-run.txt\nregister_redirect\n"
	return guide + commands(t, deployGuide, "sh laptop"), []string{file, tools, "testdata/provider.js"}
}

// TestManualDeployment runs the manual page's "sh workstation" fences on a workstation next to three
// empty hosts, and its "sh auditor" fences on a fifth host that has no network. Scripts in testdata
// then check the results.
func TestManualDeployment(t *testing.T) {
	lane.Long(t)
	s := newSite(t)
	s.startServers(servers...)
	result := s.follow(s.workstation(), commands(t, manualPage, "sh workstation")+read(t, "testdata/check-cluster.sh"))
	s.follow(hosts.Config{Name: "auditor"}, commands(t, manualPage, "sh auditor")+read(t, "testdata/check-pack.sh"),
		filepath.Join(result, "evidence"), filepath.Join(result, "trust.txt"))
}

// TestUpgradeGuide runs the upgrade guide on hosts where the latest release was installed by hand.
// TestFault16 in test/cluster is the gating test of the same steps, without packages or systemd.
func TestUpgradeGuide(t *testing.T) {
	lane.Long(t)
	s := newSite(t)
	release, err := cluster.ReleaseBinary(t.TempDir(), cluster.LatestRelease)
	if err != nil {
		t.Fatal(err)
	}
	source, err := cluster.ReleaseSource(t.TempDir(), cluster.LatestRelease)
	if err != nil {
		t.Fatal(err)
	}
	unit := filepath.Join(source, "deploy/systemd/creto.service")
	script := "RELEASE=" + filepath.Base(release) + "\n"
	for _, step := range []string{"install", "migrate", "restart", "rollback", "finalize"} {
		script += "guide_" + step + "() {\n" + commands(t, upgradePage, "sh "+step) + "}\n"
	}
	s.startServers(servers...)
	s.follow(s.workstation(), script+read(t, "testdata/upgrade.sh"), release, unit)
}

// commands returns a page's fences with the given info string.
func commands(t *testing.T, page, info string) string {
	t.Helper()
	script := docs.FencedScript(read(t, "../../"+page), info)
	if script == "" {
		t.Fatalf("%s has no %q fence", page, info)
	}
	return script
}
