package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/tenant"
)

// loginTimeout limits the first calls of a run without the recovery file.
const loginTimeout = 30 * time.Second

var errNoLogin = errors.New("you have no login there as an admin")

// login has the steps in which an admin's login replaces the recovery file.
type login struct{ *cluster }

// open is for a directory without the recovery file. It reports whether the description is of an existing
// cluster, and then gets from that cluster what the run needs.
func (s login) open(ctx context.Context) (exists bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	stored := tenant.StoredSummary(s.File)
	if stored != nil && s.checkFlags() != nil {
		return true, s.checkFlags()
	}
	id, token, err := s.findLogin(ctx)
	if err != nil && stored == nil { // the first run refuses hosts that have a cluster
		return false, nil
	} else if err != nil {
		return true, s.explainFailure(err)
	}
	if stored != nil && stored.Tenant != id {
		return true, s.explainFailure(fmt.Errorf("your login is for the tenant %s, and %s for %s", id, tenant.StatePath(s.File.Path), stored.Tenant))
	}
	conn, err := creto.Dial(ctx, creto.Options{Addrs: []string{s.File.URL}, Token: token})
	if err != nil {
		return true, err
	}
	defer conn.Close()
	access, err := cretov1.NewSetupServiceClient(conn).GetSetupAccess(ctx, &cretov1.GetSetupAccessRequest{Tenant: id[:]})
	switch code := status.Code(err); {
	case stored == nil && (creto.Unavailable(err) || creto.NotFound(err)): // the login can be of a cluster that is gone
		return false, nil
	case creto.NotFound(err):
		return true, s.explainFailure(errors.New("it has ended, or you are no longer an admin"))
	case code == codes.Unimplemented:
		return true, s.needsFile("a cluster that runs release 0.8")
	case code == codes.FailedPrecondition:
		return true, s.needsFile(status.Convert(err).Message() + ", so setup")
	case err != nil:
		return true, s.explainFailure(err)
	}
	summary, err := tenant.ReadSummary(ctx, conn, s.File, id)
	if err != nil {
		return true, err
	}
	s.recovery.Data, s.recovery.Token = recovery.FromSummary(summary, access.GetDigestKey(), access.GetBundle()), token
	return true, s.checkFlags()
}

// findLogin returns a login only if it is from the description's URL, because open sends it there.
func (s login) findLogin(ctx context.Context) (id nhi.ID, token string, err error) {
	if s.LoginTenant != nil {
		id = s.LoginTenant(s.File.URL)
	}
	if id.IsZero() {
		return id, "", errNoLogin
	}
	if token, err = s.Login(ctx, id); err == nil && token == "" {
		err = errNoLogin
	}
	return id, token, err
}

func (s login) explainFailure(cause error) error {
	return fmt.Errorf("cannot use a login at %s: %w; run `creto login %[1]s --role tenant-admin`, and setup again; "+
		"if nobody can log in, or the URL is new, setup needs the recovery file at %[3]s; to create another cluster, move %[4]s away",
		s.File.URL, cause, s.recovery.Path, tenant.StatePath(s.File.Path))
}

// explainExpiry adds the cause to the error of a run that has outlasted its login.
func (s login) explainExpiry(ctx context.Context, err error) error {
	if err == nil || s.recovery.HasKeys() || ctx.Err() != nil {
		return err
	}
	if _, _, loginErr := s.findLogin(ctx); loginErr != nil {
		return fmt.Errorf("%w; your login has ended, so run `creto login %s --role tenant-admin`, and setup again", err, s.File.URL)
	}
	return err
}

func (s login) checkFlags() error {
	switch {
	case s.Rotate:
		return s.needsFile("--rotate")
	case s.Emergency != "":
		return s.needsFile("--emergency")
	case s.Replace != "":
		return s.needsFile("--replace")
	}
	return nil
}

func (c *cluster) needsFile(what string) error { return recovery.NeededFor(what, c.File.Path) }

// checkSteps refuses steps that a cluster admin signs, unless the run has the recovery file.
func (s login) checkSteps(list steps) error {
	if len(list) == 0 || s.recovery.HasKeys() {
		return nil
	}
	return s.needsFile(fmt.Sprintf("the step %q", list[0].Text))
}

// levelToConfirm returns the level that --finalize is to reach, if the admins must first confirm it. Otherwise it returns 0.
func (s login) levelToConfirm(ctx context.Context) (uint32, error) {
	active, supported := featureLevels(s.hosts.Probes)
	target := slices.Min(supported)
	if s.recovery.HasKeys() || !s.Finalize || target <= active {
		return 0, nil
	}
	err := s.atLeader(ctx, "a leader", func(l *leaderConn) error {
		access, err := cretov1.NewSetupServiceClient(l.client).GetSetupAccess(ctx, &cretov1.GetSetupAccessRequest{Tenant: s.recovery.Tenant[:]})
		if access.GetConfirmedLevel() >= target {
			target = 0
		}
		return err
	})
	return target, err
}

// raiseLevel has the leader finalize a level that the admins have confirmed.
func (s login) raiseLevel(ctx context.Context, l *leaderConn, target uint32) error {
	req := &cretov1.FinalizeSetupLevelRequest{Tenant: s.recovery.Tenant[:], Level: target}
	_, err := cretov1.NewSetupServiceClient(l.client).FinalizeSetupLevel(ctx, req)
	return err
}

// announce follows the first run after which a login is enough.
func (s login) announce() {
	if active, _ := featureLevels(s.hosts.Probes); active >= level.LoginSetup && tenant.StoredSummary(s.File) != nil {
		s.Log("Routine runs now need only an admin's login. Once the admins can log in, keep %s in a safe, and delete it here.", s.recovery.Path)
	}
}
