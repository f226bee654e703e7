package spec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox/daemon"
	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/image"
	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/egress"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
)

// maxTemplateName leaves room for the name in the IDs of its rules.
const maxTemplateName = 40

// Sandboxes describes the sandbox hosts and what runs on them.
type Sandboxes struct {
	Hosts     []string                `yaml:"hosts"`
	Templates map[string]Template     `yaml:"templates"`
	Secrets   map[string]secrets.Item `yaml:"secrets"`
	Egress    egress.Settings         `yaml:"egress"`
	Node      daemon.Config           `yaml:"node"`
}

// Template is a sandbox template, with what its sandboxes can reach.
type Template struct {
	Image        string   `yaml:"image"`
	Destinations []string `yaml:"destinations"`
	AllowWrites  []string `yaml:"allow_writes"`
	Secrets      []string `yaml:"secrets"`
	Isolation    string   `yaml:"isolation"`
	CPU          float64  `yaml:"cpu"`
	Memory       string   `yaml:"memory"`
	Disk         string   `yaml:"disk"`
	Processes    uint64   `yaml:"processes"`
	Warm         *uint32  `yaml:"warm"`
	Budget       string   `yaml:"budget"`
	MaxBudget    string   `yaml:"max_budget"`
	// TwoApprovals refuses a run with a pull request unless its base branch needs two approvals.
	TwoApprovals bool `yaml:"two_approvals"`
}

// BudgetBody returns the budget of the template's runs.
func (t Template) BudgetBody(name string) (*kind.TemplateBudgetBody, error) {
	return (&sandboxspec.Template{Budget: t.Budget, MaxBudget: t.MaxBudget}).BudgetBody(name)
}

// Body returns the template for a resolved image, with defaults that suit a coding agent.
func (t Template) Body(name, reference string, digest nhi.Digest) (*kind.TemplateBody, error) {
	memory := cmp.Or(t.Memory, "4GiB")
	size, _ := sandboxspec.ParseSize(memory) // Body reports an invalid one
	spec := sandboxspec.Template{
		Image: reference, Digest: fmt.Sprintf("sha256:%x", digest[:]), Isolation: t.Isolation, Writable: true,
		CPU: cmp.Or(t.CPU, 2), Memory: memory, Disk: cmp.Or(t.Disk, sandboxspec.FormatSize(size/2)),
		Processes: cmp.Or(t.Processes, 1024), Warm: *cmp.Or(t.Warm, new(uint32(1))),
	}
	return spec.Body(name)
}

// allowImage adds the place of the template's image to the sources that a node may read.
func (t Template) allowImage(sources *image.Sources) error {
	scheme, rest, _ := strings.Cut(t.Image, ":")
	path, _, _ := strings.Cut(rest, ":")
	local := slices.Contains([]string{"oci", "oci-archive", "docker-archive"}, scheme)
	switch remote, err := name.ParseReference(t.Image); {
	case t.Image == image.Host:
		sources.Host = true
	case local && filepath.IsAbs(path):
		sources.Directories = append(sources.Directories, filepath.Dir(path))
	case local || err != nil || strings.ContainsAny(t.Image[:1], "./~"):
		return errors.New("write NAME:TAG or NAME@sha256:DIGEST of a registry, or oci:/DIR or docker-archive:/FILE")
	default:
		sources.Registries = append(sources.Registries, remote.Context().Name())
	}
	return nil
}

// SandboxAccess returns what the policy must say about each template.
func (f *File) SandboxAccess(accountOf func(team string) nhi.ID) (list []team.SandboxAccess, _ error) {
	var errs []error
	parse := func(key string, texts []string, parseOne func(string) (team.Destination, error)) (destinations []team.Destination) {
		for i, text := range texts {
			d, err := parseOne(text)
			destinations = append(destinations, d)
			errs = append(errs, f.Require(err == nil, fmt.Sprintf("%s[%d]", key, i), "%v", err))
		}
		return destinations
	}
	for _, name := range slices.Sorted(maps.Keys(f.Sandboxes.Templates)) {
		t, key := f.Sandboxes.Templates[name], "sandboxes.templates."+name
		access := team.SandboxAccess{
			Template: name, Secrets: t.Secrets, TwoApprovals: t.TwoApprovals,
			Reads:  parse(key+".destinations", t.Destinations, team.ParseDestination),
			Writes: parse(key+".allow_writes", t.AllowWrites, team.ParseWrite),
		}
		for _, user := range f.Teams {
			if slices.Contains(user.Sandboxes, name) {
				access.Teams = append(access.Teams, accountOf(user.Name))
			}
		}
		list = append(list, access)
	}
	return list, errors.Join(errs...)
}

func (f *File) validateSandboxes() error {
	s := &f.Sandboxes
	_, err := f.SandboxAccess(anyAccount)
	errs := []error{
		err, f.validateSandboxConfig(),
		f.Require(len(s.Templates) <= kind.MaxTemplates, "sandboxes.templates", "list at most %d templates", kind.MaxTemplates),
	}
	for i, host := range s.Hosts {
		n, err := ParseHost(host)
		errs = append(errs, f.Require(err == nil && HostOf(n) == host && slices.Index(s.Hosts, host) == i,
			fmt.Sprintf("sandboxes.hosts[%d]", i), "write each host's name or address once, without a port"))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Templates)) {
		errs = append(errs, f.validateTemplate(name))
	}
	for i, t := range f.Teams {
		for j, name := range t.Sandboxes {
			_, defined := s.Templates[name]
			errs = append(errs, f.Require(defined, fmt.Sprintf("teams[%d].sandboxes[%d]", i, j), "define this template in sandboxes.templates"))
		}
	}
	return errors.Join(errs...)
}

func (f *File) validateTemplate(name string) error {
	t, key := f.Sandboxes.Templates[name], "sandboxes.templates."+name
	if err := t.allowImage(new(image.Sources)); err != nil {
		return f.ErrorAt(key+".image", "%v", err)
	}
	body, err := t.Body(name, t.Image, nhi.Digest{1})
	if err != nil {
		return f.ErrorAt(key, "%v", err)
	}
	if _, err := t.BudgetBody(name); err != nil {
		return f.ErrorAt(key, "%v", err)
	}
	if err := driver.CheckDisk(body.Resources); err != nil {
		f.Warnings = append(f.Warnings, f.ErrorAt(key, "%v", err).Error())
	}
	for i, secret := range t.Secrets {
		// Without hosts, the nodes were joined by hand and define the secrets.
		if _, defined := f.Sandboxes.Secrets[secret]; !defined && len(f.Sandboxes.Hosts) > 0 && secret != kind.InferenceSecret {
			return f.ErrorAt(fmt.Sprintf("%s.secrets[%d]", key, i), "define this secret in sandboxes.secrets")
		}
	}
	return f.Require(len(name) <= maxTemplateName, key, "use a name of at most %d characters", maxTemplateName)
}
