package setup

import (
	"errors"
	"os"
	"slices"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
)

// RedirectURI returns the address to register at the identity provider.
func RedirectURI(f *File, r *Recovery) string {
	return f.URL + "/console/oidc/" + r.Tenant.String() + "/callback"
}

func (s *Setup) printRedirectURI() {
	if s.File.SignIn != nil {
		s.Print("Register this redirect URI for the client %s:", s.File.SignIn.ClientID)
		s.Print("  %s", RedirectURI(s.File, s.recovery))
	}
}

// explainStart says how to start a cluster in which no node runs.
func (s *Setup) explainStart() {
	s.printRedirectURI()
	var hosts []int
	for i, n := range s.File.nodes() {
		if exists(s.nodeDir(i)) || slices.ContainsFunc(s.recovery.Founders, func(p datadir.PeerConfig) bool { return p.Peer == n.Peer }) {
			hosts = append(hosts, i)
		} else {
			s.Log("%s is not one of the first nodes. If it is new, setup adds it once they run.", s.File.Hosts[i])
		}
	}
	s.printStart(hosts)
}

func (s *Setup) printStart(hosts []int) {
	if s.release.name != "" {
		s.release.start = true
		return
	}
	s.Print("Start the nodes, then run `creto setup %s` again:", s.Quote(s.File.Path))
	for _, i := range hosts {
		n, dir := s.File.nodes()[i], s.Quote(s.nodeDir(i))
		switch {
		case onThisMachine(n):
			s.Print("  creto server --dir %s", dir)
		case exists(s.nodeDir(i)): // -k never replaces the files of a node that has run
			s.Print("  tar -c -C %s . | ssh %s 'sudo -u creto tar -xk -C /var/lib/creto && sudo systemctl enable --now creto'", dir, hostOf(n))
		default:
			s.Print("  ssh %s sudo systemctl start creto", hostOf(n))
		}
	}
	if slices.ContainsFunc(hosts, func(i int) bool { return exists(s.nodeDir(i)) && !onThisMachine(s.File.nodes()[i]) }) {
		s.Log("Those directories have unencrypted keys. Delete them once the hosts run. With --ssh, setup does all of this.")
	}
}

// updateNodes writes an update for each running node that has other settings than the description,
// or whose gateway fails, since a missing file can be the cause.
func (s *Setup) updateNodes(probes []probe) (found bool, err error) {
	if _, err := s.refreshNodeDirs(); err != nil {
		return false, err
	}
	var stale, broken []int
	for i, p := range probes {
		if p.silent() {
			continue
		}
		files, err := s.settings(i)
		if err := errors.Join(err, os.RemoveAll(s.updateDir(i))); err != nil {
			return false, err
		}
		if p.configSum != files.sum() {
			stale = append(stale, i)
		} else if p.gatewayProblem() != "" && p.status.GetLeaderId() != "" && s.release.name == "" {
			broken = append(broken, i)
		}
	}
	return len(stale) > 0, errors.Join(s.writeUpdates(broken, probes, "If a gateway fails for a missing or damaged file, this replaces its files:"),
		s.writeUpdates(stale, probes, "These nodes run with other settings. Update one at a time, and stop if one fails:"))
}

// writeUpdates writes directories that are safe to copy over these hosts' nodes, and prints how.
func (s *Setup) writeUpdates(hosts []int, probes []probe, heading string) error {
	if s.release.name != "" {
		s.release.update = len(hosts) > 0
		return nil
	}
	if len(hosts) == 0 || s.SSH {
		return nil
	}
	s.Print("%s", heading)
	for _, i := range updateOrder(hosts, probes) {
		n := s.File.nodes()[i]
		if s.runsHere(i) {
			s.Print("  restart `creto server --dir %s`", s.Quote(s.nodeDir(i)))
			continue
		}
		if err := s.completeNode(i, s.updateDir(i)); err != nil {
			return err
		}
		command := "sudo " + s.updateCommand()
		if probes[i].runsRelease5() || s.File.Node.Listen.Admin == "off" {
			command = "'sudo -u creto tar -x -C /var/lib/creto && sudo systemctl restart creto'   # does not drain or wait"
		}
		s.Print("  tar -c -C %s . | ssh %s %s", s.Quote(s.updateDir(i)), hostOf(n), command)
	}
	if slices.ContainsFunc(hosts, func(i int) bool { return exists(s.updateDir(i)) }) {
		s.Log("Those directories have unencrypted keys. Run setup again afterward, which deletes them.")
	}
	return nil
}
