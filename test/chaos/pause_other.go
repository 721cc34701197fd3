//go:build !unix

package chaos

import (
	"errors"
	"fmt"
)

var errNoJobControl = fmt.Errorf("pausing a process requires a Unix system: %w", errors.ErrUnsupported)

func (p *Process) pause() error  { return errNoJobControl }
func (p *Process) resume() error { return errNoJobControl }
