package controller

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/creto-systems/creto/deploy/kubernetes/internal/creto"
)

type podSpec struct {
	RuntimeClassName string      `json:"runtimeClassName"`
	Containers       []container `json:"containers"`
}

type container struct {
	Name       string   `json:"name"`
	Image      string   `json:"image"`
	Command    []string `json:"command"`
	Args       []string `json:"args"`
	Env        []envVar `json:"env"`
	WorkingDir string   `json:"workingDir"`
	Resources  struct {
		Limits   map[string]any `json:"limits"`
		Requests map[string]any `json:"requests"`
	} `json:"resources"`
	TerminationMessagePolicy string `json:"terminationMessagePolicy"`
}

const (
	inPod       = "spec.podTemplate.spec."
	inContainer = inPod + "containers."
	sandboxUser = int64(65532)
	mainProcess = "main" // the process ID of the container's command
)

// supported lists the fields that the controller honors, and their values if it honors only some.
// Every other field is refused, including those that upstream adds later.
var supported = map[string][]any{
	"spec.podTemplate.metadata":       nil,
	"spec.service":                    {false},
	"spec.shutdownTime":               nil,
	"spec.shutdownPolicy":             nil,
	"spec.operatingMode":              {"Running"},
	"spec.envVarsInjectionPolicy":     nil,
	"spec.networkPolicyManagement":    nil,
	"spec.volumeClaimTemplatesPolicy": nil,

	"spec.warmPoolRef.name":                  nil,
	"spec.lifecycle.shutdownTime":            nil,
	"spec.lifecycle.shutdownPolicy":          nil,
	"spec.lifecycle.ttlSecondsAfterFinished": nil,
	"spec.additionalPodMetadata":             nil,
	"spec.env.name":                          nil,
	"spec.env.value":                         nil,
	"spec.env.containerName":                 nil,

	inPod + "runtimeClassName":             nil,
	inPod + "restartPolicy":                {"Never"},
	inPod + "automountServiceAccountToken": {false},
	inPod + "enableServiceLinks":           {false},
	inPod + "securityContext.runAsNonRoot": {true},
	inPod + "securityContext.runAsUser":    {sandboxUser},
	inPod + "securityContext.runAsGroup":   {sandboxUser},

	inContainer + "name":                                     nil,
	inContainer + "image":                                    nil,
	inContainer + "imagePullPolicy":                          {"Always", "IfNotPresent"},
	inContainer + "command":                                  nil,
	inContainer + "args":                                     nil,
	inContainer + "env.name":                                 nil,
	inContainer + "env.value":                                nil,
	inContainer + "workingDir":                               nil,
	inContainer + "terminationMessagePolicy":                 {"FallbackToLogsOnError"},
	inContainer + "resources.limits.cpu":                     nil,
	inContainer + "resources.limits.memory":                  nil,
	inContainer + "resources.limits.ephemeral-storage":       nil,
	inContainer + "resources.requests.cpu":                   nil,
	inContainer + "resources.requests.memory":                nil,
	inContainer + "resources.requests.ephemeral-storage":     nil,
	inContainer + "securityContext.runAsNonRoot":             {true},
	inContainer + "securityContext.runAsUser":                {sandboxUser},
	inContainer + "securityContext.runAsGroup":               {sandboxUser},
	inContainer + "securityContext.privileged":               {false},
	inContainer + "securityContext.allowPrivilegeEscalation": {false},
	inContainer + "securityContext.readOnlyRootFilesystem":   {true},
	inContainer + "securityContext.capabilities.drop":        nil,
}

// parents holds the objects and lists that contain a supported field.
var parents = func() map[string]bool {
	parents := map[string]bool{}
	for path := range supported {
		for i, c := range path {
			if c == '.' {
				parents[path[:i]] = true
			}
		}
	}
	return parents
}()

// isolations maps runtime classes to isolation. Names match exactly, so that a confidential class
// such as kata-qemu-snp never gets an ordinary VM.
var isolations = map[string]string{
	"gvisor": "userspace-kernel", "runsc": "userspace-kernel", "runc": "container",
	"kata": "vm", "kata-qemu": "vm", "kata-clh": "vm", "kata-clh-azure": "vm", "kata-fc": "vm",
	"kata-qemu-runtime-rs": "vm", "kata-clh-runtime-rs": "vm", "kata-clh-azure-runtime-rs": "vm",
	"kata-dragonball": "vm", "kata-openvmm-azure-runtime-rs": "vm",
}

// checkFields refuses an object that has a field which the controller would have to ignore.
func checkFields(o *object) error {
	if o.invalid != nil {
		return o.invalid
	}
	if fields := unsupported("spec", o.rawSpec); len(fields) > 0 {
		slices.Sort(fields)
		return refuse("Unsupported", "Creto does not support %s", strings.Join(slices.Compact(fields), ", "))
	}
	return nil
}

func unsupported(path string, value any) (fields []string) {
	if values, ok := supported[path]; ok {
		if values == nil || slices.Contains(values, value) {
			return nil
		}
		return []string{fmt.Sprintf("%s: %v (use %v)", path, value, values[0])}
	}
	list, isList := value.([]any)
	children, isObject := value.(map[string]any)
	switch {
	case value == nil, isList && len(list) == 0:
	case !parents[path] || !isList && !isObject:
		return []string{path}
	}
	for _, item := range list {
		fields = append(fields, unsupported(path, item)...)
	}
	for name, child := range children {
		fields = append(fields, unsupported(path+"."+name, child)...)
	}
	return fields
}

// A workload is a pod template in Creto's terms.
type workload struct {
	template creto.Template
	command  creto.Command // without Args, the sandbox waits for its agent's commands
}

var pinnedImage = regexp.MustCompile(`^([^@\s]+)@(sha256:[0-9a-f]{64})$`)

// prefix starts the names of this cluster's ledger templates.
func (c *controller) prefix() string {
	sum := sha256.Sum256([]byte(c.cluster))
	return fmt.Sprintf("k8s-%x-", sum[:4])
}

// translate converts the pod template of a Sandbox or SandboxTemplate. The ledger template is named
// by a hash of its namespace and content. Equal pod templates therefore share it and its warm pool,
// and no label or annotation can select another namespace's.
func (c *controller) translate(o *object) (*workload, error) {
	if err := checkFields(o); err != nil {
		return nil, err
	}
	pod := o.Spec.PodTemplate.Spec
	if len(pod.Containers) != 1 {
		return nil, refuse("Unsupported", "Creto runs exactly one container, and the pod template has %d", len(pod.Containers))
	}
	main := pod.Containers[0]
	image := pinnedImage.FindStringSubmatch(main.Image)
	if image == nil {
		return nil, refuse("ImageNotPinned", "image %q needs a digest: NAME@sha256:DIGEST", main.Image)
	}
	t := creto.Template{Image: image[1], Digest: image[2], Isolation: isolations[cmp.Or(pod.RuntimeClassName, "gvisor")]}
	if t.Isolation == "" {
		return nil, refuse("Unsupported", "Creto does not support runtimeClassName %q; use one of %s", pod.RuntimeClassName, strings.Join(slices.Sorted(maps.Keys(isolations)), ", "))
	}
	var cpuErr, memoryErr, diskErr error
	t.Resources.CPU, cpuErr = main.limit("cpu", resource.Milli, 1000)
	t.Resources.Memory, memoryErr = main.limit("memory", 0, 512<<20)
	t.Resources.Disk, diskErr = main.limit("ephemeral-storage", 0, 256<<20)
	if err := cmp.Or(cpuErr, memoryErr, diskErr); err != nil {
		return nil, err
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %d %d %d", o.Namespace, t.Image, t.Digest, t.Isolation, t.Resources.CPU, t.Resources.Memory, t.Resources.Disk))
	t.Name = fmt.Sprintf("%s%.24s-%x", c.prefix(), o.Namespace, sum[:12])

	if len(main.Command) == 0 && (len(main.Args) > 0 || len(main.Env) > 0 || main.WorkingDir != "") {
		return nil, refuse("Unsupported", "args, env and workingDir need a command, because Creto does not run the image's entrypoint")
	}
	command := creto.Command{ID: mainProcess, Env: map[string]string{}, Directory: main.WorkingDir}
	budget := maxExpansion
	for _, v := range main.Env {
		command.Env[v.Name] = expand(v.Value, command.Env, &budget)
	}
	for _, arg := range slices.Concat(main.Command, main.Args) {
		command.Args = append(command.Args, expand(arg, command.Env, &budget))
	}
	if budget < 0 {
		return nil, refuse("InvalidSpec", "references of the form $(NAME) expand to more than %d KiB", maxExpansion>>10)
	}
	return &workload{t, command}, nil
}

// limit returns a resource's limit. If none is set, it is the request or the default, whichever is larger.
func (c *container) limit(name string, scale resource.Scale, fallback int64) (int64, error) {
	request, requestErr := quantity("requests."+name, c.Resources.Requests[name], scale)
	limit, limitErr := quantity("limits."+name, c.Resources.Limits[name], scale)
	switch {
	case requestErr != nil || limitErr != nil:
		return 0, cmp.Or(requestErr, limitErr)
	case c.Resources.Limits[name] == nil:
		return max(request, fallback), nil
	case limit == 0 || limit < request:
		return 0, refuse("InvalidSpec", "resources.limits.%s must be positive and at least the request", name)
	}
	return limit, nil
}

// shortQuantity excludes huge exponents, on which ParseQuantity spends minutes.
var shortQuantity = regexp.MustCompile(`^\+?[0-9.]{1,24}([a-zA-Z]{0,2}|[eE][-+]?[0-9]{1,2})$`)

func quantity(field string, value any, scale resource.Scale) (int64, error) {
	if value == nil {
		return 0, nil
	}
	if text := fmt.Sprint(value); shortQuantity.MatchString(text) {
		if q, err := resource.ParseQuantity(text); err == nil && q.AsApproximateFloat64() <= 1e15 {
			return q.ScaledValue(scale), nil
		}
	}
	return 0, refuse("InvalidSpec", "resources.%s: %v is not a quantity from 0 to 1P", field, value)
}

// maxExpansion is needed because each variable can double the size of the one before it.
const maxExpansion = 256 << 10

var variable = regexp.MustCompile(`\$\$|\$\([^)]*\)`)

// expand follows Kubernetes: $(NAME) is a variable's value if it is defined, and $$ is a dollar sign.
// It subtracts inserted bytes from budget, and inserts none once that is negative.
func expand(text string, env map[string]string, budget *int) string {
	return variable.ReplaceAllStringFunc(text, func(match string) string {
		if match == "$$" {
			return "$"
		}
		if value, ok := env[match[2:len(match)-1]]; ok && *budget >= 0 {
			*budget -= len(value)
			return value
		}
		return match
	})
}
