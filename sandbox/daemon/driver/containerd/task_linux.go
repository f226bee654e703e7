package containerd

import (
	"context"
	"fmt"
	"sync"

	"github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/types"
	runtimeoptions "github.com/containerd/containerd/api/types/runtimeoptions/v1"
	"google.golang.org/protobuf/types/known/anypb"
)

const specType = "types.containerd.io/opencontainers/runtime-spec/1/Spec"

// createTask creates the instance's container and its task. spec is the OCI specification in JSON.
func (i *instance) createTask(ctx context.Context, c *client, spec []byte) error {
	defer i.channel.spareReader.Close()
	runtime := &containers.Container_Runtime{Name: i.driver.Runtime}
	if i.programs.config != "" && runtime.Name != DefaultRuntime { // runc has no configuration file
		options, err := anypb.New(&runtimeoptions.Options{ConfigPath: i.programs.config})
		if err != nil {
			return err
		}
		options.TypeUrl = string(options.MessageName()) // containerd's type URLs have no host
		runtime.Options = options
	}
	container := &containers.Container{ID: i.name, Runtime: runtime, Spec: &anypb.Any{TypeUrl: specType, Value: spec}}
	if _, err := c.containers.Create(ctx, &containers.CreateContainerRequest{Container: container}); err != nil {
		return apiError("create the container", err)
	}
	task := &tasks.CreateTaskRequest{
		ContainerID: i.name, RuntimePath: i.programs.shim,
		Stdin: i.channel.stdin.Name(), Stdout: i.channel.stdout.Name(), Stderr: i.channel.stderr.Name(),
	}
	if i.disk != nil {
		task.Rootfs = []*types.Mount{{Type: "ext4", Source: i.disk.Name(), Options: []string{"ro", "nosuid", "nodev"}}}
	}
	_, err := c.tasks.Create(ctx, task)
	return apiError("create the task", err)
}

// runTask starts the task and waits for it. Its result says why the task ended, and is never nil.
func (i *instance) runTask(ctx context.Context, c *client) error {
	if _, err := c.tasks.Start(ctx, &tasks.StartRequest{ContainerID: i.name}); err != nil {
		return apiError("start the task", err)
	}
	var closing sync.WaitGroup
	defer closing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// A shim keeps the task's input open until CloseIO. After it, the input ends when the node closes
	// the FIFO, so the sandbox exits if the node crashes. Kata's Go runtime answers only at that time.
	closing.Go(func() { _, _ = c.tasks.CloseIO(ctx, &tasks.CloseIORequest{ContainerID: i.name, Stdin: true}) })

	exit, err := c.tasks.Wait(ctx, &tasks.WaitRequest{ContainerID: i.name})
	switch code := exit.GetExitStatus(); {
	case err != nil:
		return apiError("wait for the task", err)
	case code > 128 && code <= 128+64:
		return fmt.Errorf("the sandbox was ended by signal %d", code-128)
	default:
		return fmt.Errorf("the sandbox exited with status %d", code)
	}
}
