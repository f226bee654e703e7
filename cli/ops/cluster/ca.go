package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

func newClusterCACmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("ca", "Replace the certificate authority",
		`Replace the cluster's certificate authority (CA) without a restart:

  1. creto cluster ca create --ca-dir NEW
  2. creto cluster ca add --ca-dir NEW, then give NEW/bundle.pem to every client
  3. creto cluster ca activate --ca-dir NEW, then renew every client certificate
  4. creto cluster ca retire --ca-dir NEW, then give NEW/bundle.pem to every client again

Steps 2 to 4 require an admin certificate and an admin key (--as or CRETO_ADMIN). They are recorded
in the system log and are safe to repeat.`,
		newCAStatusCmd(env), newCACreateCmd(env),
		newCAStepCmd(env, certs.Add, "Make every node trust a new CA",
			"Add the new CA to the trust bundle of every node, and to your own (--ca). Certificates do not change."),
		newCAStepCmd(env, certs.Activate, "Move every node's certificate to the new CA",
			`Give the new CA to the nodes that hold the old one, and renew every node's certificate and your
own (--cert). Clients whose bundle lacks the new CA can no longer connect.

The command is refused until every node trusts the new CA.`),
		newCAStepCmd(env, certs.Retire, "Stop trusting every CA except the new one",
			`Remove every other CA from the trust bundles. Nodes then refuse certificates from the old CA and
close connections that use one.

The command is refused while a node, or your own certificate, depends on the old CA.`))
}

type rootView struct {
	Fingerprint string         `json:"fingerprint"`
	Expires     cmdenv.Instant `json:"expires"`
}

func (r rootView) QuietID() string { return r.Fingerprint }

func (r rootView) String() string { return fmt.Sprintf("%s  expires %s", r.Fingerprint, r.Expires) }

type memberTrustView struct {
	Node    string         `json:"node_id"`
	Role    string         `json:"role"`
	Problem string         `json:"problem,omitempty"`
	Trusts  []string       `json:"trusts"`
	Issuer  string         `json:"issuer"`
	HoldsCA string         `json:"holds_ca"`
	Expires cmdenv.Instant `json:"certificate_expires"`
}

func (m memberTrustView) String() string {
	if m.Problem != "" {
		return fmt.Sprintf("%s  %s, %s", m.Node, m.Role, m.Problem)
	}
	short := func(fingerprint string) string { return fmt.Sprintf("%.8s", fingerprint) }
	s := fmt.Sprintf("%s  %s, trusts %s, certificate from %s expires in %s", m.Node, m.Role,
		strings.Join(cmdenv.Map(m.Trusts, short), " and "), short(m.Issuer), cmdenv.Remaining(time.Until(time.Time(m.Expires))))
	if m.HoldsCA != "" {
		s += ", holds CA " + short(m.HoldsCA)
	}
	return s
}

type caStatusView struct {
	Roots   []rootView        `json:"roots"`
	Members []memberTrustView `json:"members"`
}

func (v caStatusView) QuietID() string { return v.Roots[len(v.Roots)-1].Fingerprint }

// caStatus is a node's answer with its bundle parsed.
type caStatus struct {
	*cretov1.GetCAStatusResponse
	bundle *spiffe.Bundle
}

func getCAStatus(ctx context.Context, env *cmdenv.Env) (s caStatus, err error) {
	err = env.Call(ctx, func(ctx context.Context, cl *creto.Client) error {
		s.GetCAStatusResponse, err = cretov1.NewCertificateServiceClient(cl).GetCAStatus(ctx, &cretov1.GetCAStatusRequest{})
		return err
	})
	if err == nil {
		s.bundle, err = certs.ParseBundle(s.GetBundle())
	}
	return s, err
}

func (s caStatus) view() (v caStatusView) {
	for _, root := range s.bundle.Roots() {
		v.Roots = append(v.Roots, rootView{certs.Fingerprint(root), cmdenv.Instant(root.NotAfter)})
	}
	for _, m := range s.GetMembers() {
		role := "voter"
		if m.GetSandbox() {
			role = "sandbox"
		}
		v.Members = append(v.Members, memberTrustView{
			Node: m.GetNodeId(), Role: role, Problem: m.GetProblem(), Trusts: append([]string{}, m.GetRoots()...),
			Issuer: m.GetIssuer(), HoldsCA: m.GetCa(), Expires: cmdenv.InstantNs(m.GetExpiresNs()),
		})
	}
	return v
}

func newCAStatusCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show which CAs each node trusts and uses", Args: cmdenv.NoArgs,
		Long:    "Show the trusted CAs by SHA-256 fingerprint, and each node's certificate.",
		Example: "  creto cluster ca status",
		RunE: func(c *cobra.Command, _ []string) error {
			s, err := getCAStatus(c.Context(), env)
			if err != nil {
				return err
			}
			return env.PrintObject(s.view())
		},
	}
}

var errNoCADir = exit.UsageError(errors.New("no CA directory"), "pass the new CA's directory with --ca-dir")

func newCACreateCmd(env *cmdenv.Env) *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use: "create", Short: "Create a new CA", Args: cmdenv.NoArgs,
		Long: `Create a CA that is valid for ten years, for the trust domain of the cluster's bundle (--ca). This
command does not use the network and keeps a CA that --ca-dir already has.`,
		Example: "  creto cluster ca create --ca-dir new-ca --ca cluster/admin/bundle.pem",
		RunE: func(*cobra.Command, []string) error {
			if dir == "" {
				return errNoCADir
			}
			if env.Settings.CA == "" {
				return exit.UsageError(errors.New("no trust bundle"), "pass the cluster's bundle with --ca FILE or CRETO_CA")
			}
			bundle, err := spiffe.LoadBundle(env.Settings.CA)
			if err != nil {
				return exit.LocalError(err)
			}
			_, missing := spiffe.LoadCA(dir, rand.Reader)
			ca, err := certs.CreateCA(dir, bundle.TrustDomain(), time.Now())
			if err != nil {
				return exit.LocalError(err, "choose a new directory")
			}
			root := ca.Certificate()
			if err := env.PrintObject(rootView{certs.Fingerprint(root), cmdenv.Instant(root.NotAfter)}); err != nil {
				return err
			}
			if missing == nil {
				env.Infof("%s already has this CA, from %s; no CA was created", dir, root.NotBefore.Format(time.DateOnly))
				if roots := bundle.Roots(); certs.Older(root, certs.Newest(roots)) || len(roots) == 1 && bundle.Has(root) {
					env.Infof("next: to replace the cluster's CA, run this command with a new directory")
					return nil
				}
			}
			env.Infof("next: back up %s, then run `creto cluster ca add --ca-dir %[1]s`", shellword.Quote(dir))
			return nil
		},
	}
	c.Flags().StringVar(&dir, "ca-dir", "", "directory for the new CA")
	return c
}

// caStep runs one step of a CA replacement.
type caStep struct {
	env   *cmdenv.Env
	step  certs.Step
	dir   string
	force bool
	older bool // --allow-older-ca
	ca    *spiffe.CA
}

func newCAStepCmd(env *cmdenv.Env, step certs.Step, short, long string) *cobra.Command {
	o := &caStep{env: env, step: step}
	c := &cobra.Command{
		Use: step.Command(), Short: short, Args: cmdenv.NoArgs,
		Long:    long + "\n\nIf a node does not complete the step within --timeout, the exit code is 6. Run the command again.",
		Example: "  creto cluster ca " + step.Command() + " --ca-dir new-ca --as cluster/admin/admin.key",
		RunE:    func(c *cobra.Command, _ []string) error { return o.run(c.Context()) },
	}
	c.Flags().StringVar(&o.dir, "ca-dir", "", "directory of the new CA")
	if step == certs.Add {
		c.Flags().BoolVar(&o.older, "allow-older-ca", false, "accept a CA that is older than the cluster's")
	} else {
		c.Flags().BoolVar(&o.force, "force", false, "proceed without nodes that are unreachable; they may need cluster renew --replace-ca")
	}
	return c
}

func (o *caStep) run(ctx context.Context) (err error) {
	if o.dir == "" {
		return errNoCADir
	}
	if o.ca, err = spiffe.LoadCA(o.dir, rand.Reader); errors.Is(err, fs.ErrNotExist) {
		if entries, _ := os.ReadDir(o.dir); len(entries) > 0 || o.step != certs.Add {
			return exit.LocalError(fmt.Errorf("%s is not a CA directory: %w", o.dir, err), "pass the new CA's directory, which has ca.pem and ca.key, with --ca-dir")
		}
		return exit.LocalError(err, fmt.Sprintf("create it with `creto cluster ca create --ca-dir %s`", shellword.Quote(o.dir)))
	} else if err != nil {
		return exit.LocalError(err)
	}
	// The command rewrites this file, and a CA's own certificate must stay as it is.
	if own := o.env.Settings.CA; filepath.Base(own) == "ca.pem" {
		if _, err := spiffe.LoadCA(filepath.Dir(own), rand.Reader); err == nil {
			return exit.UsageError(fmt.Errorf("%s is a CA's certificate, not a trust bundle", own), "pass the bundle.pem in your admin directory with --ca")
		}
	}
	key, signer, err := signing.Signer(ctx, o.env, signing.ByAdmin)
	if err != nil {
		return err
	}
	before, err := getCAStatus(ctx, o.env)
	if err != nil {
		return err
	}
	if len(before.GetLedgerId()) != len(nhi.Digest{}) {
		return errors.New("invalid response: no ledger ID")
	}
	bundle, err := o.step.Bundle(before.bundle, o.ca.Certificate())
	if err != nil {
		return exit.LocalError(fmt.Errorf("the CA in %s does not fit this cluster: %w", o.dir, err))
	}
	if root := o.ca.Certificate(); o.step == certs.Add && !o.older && !before.bundle.Has(root) && certs.Older(root, certs.Newest(before.bundle.Roots())) {
		return &exit.Failure{
			Code: exit.Refused, Err: fmt.Errorf("nothing was changed: the CA in %s is older than the cluster's, and was probably retired", o.dir),
			Hints: []string{"create a CA in a new directory with `creto cluster ca create`; to trust this one anyway, add --allow-older-ca"},
		}
	}
	if own, err := spiffe.LoadBundle(o.env.Settings.CA); o.step == certs.Activate && err == nil && !own.Has(o.ca.Certificate()) {
		return &exit.Failure{
			Code: exit.Refused, Err: fmt.Errorf("nothing was changed: your bundle %s does not have the new CA", o.env.Settings.CA),
			Hints: []string{o.command(certs.Add) + " adds it"},
		}
	}
	failed, err := o.send(ctx, certs.Admin{ID: key.ID, Key: signer, LedgerID: nhi.Digest(before.GetLedgerId())}, before)
	if err != nil {
		return err
	}
	if err := o.updateOwnFiles(bundle); err != nil {
		return exit.LocalError(err, "the cluster has accepted the step; fix the file and run the command again")
	}
	if len(failed) > 0 {
		return o.incomplete(cmdenv.Map(failed, func(m *cretov1.MemberTrust) string { return "node " + m.GetNodeId() + ": " + m.GetProblem() }))
	}
	return o.await(ctx)
}

func (o *caStep) command(step certs.Step) string {
	return fmt.Sprintf("`creto cluster ca %s --ca-dir %s`", step.Command(), shellword.Quote(o.dir))
}

func holdsCA(m *cretov1.MemberTrust) bool { return m.GetCa() != "" }

// send submits the step. It sends the CA's key only to a node that already holds a CA.
func (o *caStep) send(ctx context.Context, admin certs.Admin, before caStatus) (failed []*cretov1.MemberTrust, err error) {
	cert, key, err := o.ca.PEM()
	if err != nil {
		return nil, err
	}
	req := &cretov1.ChangeCARequest{Force: o.force}
	if req.Envelope, err = admin.Sign(string(o.step), cert, time.Now()); err != nil {
		return nil, err
	}
	if o.step == certs.Activate && slices.ContainsFunc(before.GetMembers(), holdsCA) {
		addrs := o.env.Settings.Addrs
		defer func() { o.env.Settings.Addrs = addrs }()
		if o.selectHolder(ctx, addrs) {
			req.CaKey = key
		} else {
			o.env.Settings.Addrs = addrs // the node refuses and says why
		}
	}
	err = o.env.Call(ctx, func(ctx context.Context, cl *creto.Client) error {
		resp, err := cretov1.NewCertificateServiceClient(cl).ChangeCA(ctx, req)
		failed = resp.GetFailed()
		return err
	})
	return failed, err
}

// selectHolder limits the connection to the first node that holds a CA.
func (o *caStep) selectHolder(ctx context.Context, addrs []string) bool {
	for _, addr := range addrs {
		cl, err := o.env.DialNodes(ctx, []string{addr}, 1)
		if err != nil {
			return false
		}
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		status, _ := cretov1.NewClusterServiceClient(cl).Status(ctx, &cretov1.StatusRequest{})
		cancel()
		if cl.Close(); status.GetHasCa() {
			o.env.Settings.Addrs = []string{addr}
			return true
		}
	}
	return false
}

// updateOwnFiles writes the bundle for clients, and keeps the caller's own files working.
func (o *caStep) updateOwnFiles(bundle *spiffe.Bundle) error {
	files := o.env.Settings.CertFiles()
	if err := bundle.Save(certs.BundleFile(o.dir)); err != nil {
		return err
	}
	if own, err := spiffe.LoadBundle(files.Bundle); err != nil || !slices.Equal(own.PEM(), bundle.PEM()) {
		if err := bundle.Save(files.Bundle); err != nil {
			return err
		}
		o.env.Infof("updated your trust bundle %s", files.Bundle)
	}
	old, err := spiffe.LoadSVID(files)
	if err != nil || o.step != certs.Activate || certs.SignedBy(old.Certificate(), o.ca.Certificate()) {
		return err
	}
	svid, err := o.ca.NewSVID(spiffe.OrderLike(old, certs.Lifetime(old.Certificate())), time.Now())
	if err == nil {
		err = svid.Save(files)
	}
	if err == nil {
		o.env.Infof("renewed your certificate %s", files.Cert)
	}
	return err
}

// await waits until every reachable member has completed the step, and prints the result.
func (o *caStep) await(ctx context.Context) error {
	root := certs.Fingerprint(o.ca.Certificate())
	for deadline := time.Now().Add(o.env.Settings.Timeout); ; {
		s, err := getCAStatus(ctx, o.env)
		if err != nil {
			return err
		}
		members := s.GetMembers()
		manual := o.step == certs.Activate && !slices.ContainsFunc(members, holdsCA)
		if len(o.step.Pending(members, root, true)) == 0 || manual || time.Now().After(deadline) {
			return o.report(s, root, manual)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(250 * time.Millisecond):
		}
	}
}

func (o *caStep) report(s caStatus, root string, manual bool) error {
	dir, bundle := shellword.Quote(o.dir), shellword.Quote(certs.BundleFile(o.dir))
	if pending := o.step.Pending(s.GetMembers(), root, o.force); len(pending) > 0 {
		if manual {
			return o.incomplete(pending, "no node holds the CA; run `creto cluster renew DIR --ca-dir "+dir+" --replace-ca` for each node")
		}
		return o.incomplete(pending)
	}
	if err := o.env.PrintObject(s.view()); err != nil {
		return err
	}
	for _, skipped := range o.step.Pending(s.GetMembers(), root, false) {
		o.env.Infof("warning: %s; before you start it, run `creto cluster renew DIR --ca-dir %s --replace-ca`", skipped, dir)
	}
	switch o.step {
	case certs.Add:
		o.env.Infof("next: replace the trust bundle of every client with %s: other admins, SDK clients, gateways, enforcers, monitors and Prometheus. Then run %s",
			bundle, o.command(certs.Activate))
	case certs.Activate:
		o.env.Infof("next: renew the certificates of other admins, Prometheus and identities with `creto cluster renew DIR --ca-dir %s`. Then run %s",
			dir, o.command(certs.Retire))
	case certs.Retire:
		o.env.Infof("next: give %s to every client again, so that it stops trusting the old CA. Then destroy the old CA's key", bundle)
	}
	return nil
}

func (o *caStep) incomplete(reasons []string, hints ...string) error {
	return &exit.Failure{
		Code: exit.Unavailable, Err: errors.New("the step is incomplete: " + strings.Join(reasons, "; ")),
		Hints: append(hints, "the cluster keeps working; when these nodes are ready, run "+o.command(o.step)+" again"),
	}
}
