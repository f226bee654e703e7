package guest

import (
	"context"
	"errors"
)

// ask runs a file operation whose whole result is in its reply.
func (c *Client) ask(ctx context.Context, req request) (reply, error) {
	var result reply
	err := c.call(ctx, c.files, appendMessage(nil, req), func(_ *stream, r reply) error {
		result = r
		return nil
	})
	if err != nil {
		return reply{}, err
	}
	return result, nil
}

// Chdir creates a directory and makes it the default for commands and relative paths. It returns
// the absolute path. An empty path changes nothing.
func (c *Client) Chdir(ctx context.Context, path string) (string, error) {
	r, err := c.ask(ctx, request{Op: opChdir, Path: path})
	return r.Path, err
}

// ChdirIfWritable is like Chdir, but does nothing unless commands can write to the directory.
func (c *Client) ChdirIfWritable(ctx context.Context, path string) error {
	_, err := c.ask(ctx, request{Op: opChdir, Path: path, NeedWrite: true})
	if _, refused := errors.AsType[*Error](err); refused {
		return nil
	}
	return err
}

// Stat describes a file. It does not follow a final symbolic link.
func (c *Client) Stat(ctx context.Context, path string) (File, error) {
	r, err := c.ask(ctx, request{Op: opStat, Path: path})
	if err == nil && !r.File.validMode() {
		return File{}, c.fail(errors.New("the guest sent an invalid file description"))
	}
	return r.File, err
}

// Mkdir creates a directory and its parents.
func (c *Client) Mkdir(ctx context.Context, path string) error {
	_, err := c.ask(ctx, request{Op: opMkdir, Path: path})
	return err
}

// Remove removes a path, if it exists.
func (c *Client) Remove(ctx context.Context, path string, recursive bool) error {
	_, err := c.ask(ctx, request{Op: opRemove, Path: path, Recursive: recursive})
	return err
}

// Rename moves a path, unless a request with the same ID already has.
func (c *Client) Rename(ctx context.Context, id, from, to string) error {
	_, err := c.ask(ctx, request{Op: opRename, ID: id, Path: from, NewPath: to})
	return err
}
