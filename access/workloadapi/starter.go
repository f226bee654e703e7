package workloadapi

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"math"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/accessapi"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/internal/cijob"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// JobClaims is the addendum of a workload.job event.
type JobClaims struct {
	cijob.Claims
	Commit string `json:"commit,omitempty"` // from level 8
}

// ParseJobClaims returns empty claims for an addendum that was erased.
func ParseJobClaims(addendum []byte) (c JobClaims) {
	if json.Unmarshal(addendum, &c) != nil {
		return JobClaims{}
	}
	return c
}

// job is a CI job, with its workload's settings.
type job struct {
	claims JobClaims
	mapped []nhi.ID // whom the workload's map gives for the job's user
	// mapErased keeps the job from being matched by name, which the map may have been there to correct.
	mapErased bool
}

// jobOf returns the job behind a JWT, or nil if nobody starts such a workload.
func jobOf(state accessapi.State, b *workload.Binding, identity workload.Identity) *job {
	settings := workload.GetStarters(state.View, b.Body.Name)
	first := func(claims ...string) string {
		for _, claim := range claims {
			if text := identity.Claim(claim); text != "" {
				return strings.ToValidUTF8(text[:min(len(text), workload.MaxText)], "")
			}
		}
		return ""
	}
	user := first(settings.Body.Claims...)
	if len(settings.Body.Claims) == 0 {
		user = first(workload.UserClaims...)
	}
	if user == "" && len(settings.Body.Claims) == 0 {
		return nil
	}
	claims := JobClaims{Claims: cijob.Claims{User: user, Repository: first("repository", "project_path"), Run: first("run_id", "pipeline_id")}}
	claims.Commit = first("sha")
	return newJob(state, b, claims)
}

// newJob uses the maps of all the agent's bindings for the issuer, because each event can have its own binding.
func newJob(state accessapi.State, b *workload.Binding, claims JobClaims) *job {
	j := &job{claims: claims}
	for _, other := range workload.List(state.View, "", math.MaxInt) {
		if other.Body.Agent == b.Body.Agent && other.Body.Selector.Issuer == b.Body.Selector.Issuer {
			j.addMapped(state, workload.GetStarters(state.View, other.Body.Name))
		}
	}
	return j
}

func (j *job) addMapped(state accessapi.State, settings *workload.Starters) {
	people := settings.Body.People
	if len(people) == 0 {
		return
	}
	var users []string
	if json.Unmarshal(state.Addendum(settings.Index, settings.Body.Users), &users) != nil || len(users) != len(people) {
		j.mapErased = true
		return
	}
	for i, user := range users {
		if strings.EqualFold(user, j.claims.User) && !slices.Contains(j.mapped, people[i]) { // as on GitHub and GitLab
			j.mapped = append(j.mapped, people[i])
		}
	}
}

// starters returns the people who may have started a job. If a name fits several, all are barred.
func (s *Service) starters(ctx context.Context, tenant nhi.ID, j *job) (people []nhi.ID, err error) {
	people = j.mapped
	if len(people) == 0 && !j.mapErased {
		if people, err = s.cfg.People(ctx, tenant, j.claims.User); err != nil {
			return nil, err
		}
	}
	if len(people) > access.MaxStarters {
		return nil, nil
	}
	return people, nil
}

// recordJob commits who started the job of a new token. The job must not get the token before that.
func (s *Service) recordJob(ctx context.Context, tenant nhi.ID, b *workload.Binding, token nhi.Digest, j *job) error {
	starters, err := s.starters(ctx, tenant, j)
	if err != nil {
		return err
	}
	var claims nhi.Addendum
	claims.Data, _ = json.Marshal(j.claims) // strings always have an encoding
	rand.Read(claims.Salt[:])               // never fails
	body := access.JobBody{Name: b.Body.Name, Agent: b.Body.Agent, Token: token, Claims: nhi.AddendumDigest(claims), Starters: starters}
	_, err = s.submit(ctx, tenant, b, access.Job, canon.MustMarshal(body), claims)
	return err
}

// lastUnidentified returns a workload's last job whose starter matched nobody, with its index, or nil.
func lastUnidentified(state accessapi.State, b *workload.Binding) (*job, uint64) {
	index := workload.LastUnidentifiedJob(state.View, b.Body.Name)
	leaf, ok := state.Leaf(index)
	if index < b.Index || !ok || len(leaf.Addenda) == 0 {
		return nil, 0
	}
	claims := state.Addendum(index, leaf.Addenda[0])
	if claims == nil { // erased, so nobody could correct it
		return nil, 0
	}
	return newJob(state, b, ParseJobClaims(claims)), index
}
