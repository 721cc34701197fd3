package catalog

import (
	"cmp"
	"encoding/json"
	"maps"
	"strings"
)

// Level is a compatibility level.
type Level string

// The compatibility levels. Backward means that a new version reads the data of earlier ones.
const (
	None               Level = "NONE"
	Backward           Level = "BACKWARD"
	BackwardTransitive Level = "BACKWARD_TRANSITIVE"
	Forward            Level = "FORWARD"
	ForwardTransitive  Level = "FORWARD_TRANSITIVE"
	Full               Level = "FULL"
	FullTransitive     Level = "FULL_TRANSITIVE"
)

// Checks returns the directions that the level checks, and whether against all versions or only the latest.
func (l Level) Checks() (backward, forward, transitive bool) {
	name, transitive := strings.CutSuffix(string(l), "_TRANSITIVE")
	base := Level(name)
	return base == Backward || base == Full, base == Forward || base == Full, transitive
}

// Mode says which changes are allowed.
type Mode string

// The modes. As the global mode, ReadOnlyOverride takes precedence over those of subjects.
const (
	ReadWrite        Mode = "READWRITE"
	ReadOnly         Mode = "READONLY"
	ReadOnlyOverride Mode = "READONLY_OVERRIDE"
	Import           Mode = "IMPORT"
)

// Global stands for the whole registry where a subject is expected.
const Global = ""

// Config is the configuration of a subject or of the registry. Zero fields are inherited.
type Config struct {
	Level     Level `json:"level,omitempty"`
	Normalize *bool `json:"normalize,omitempty"`
	// Other has Confluent's remaining settings, which are stored and returned but have no effect.
	Other map[string]json.RawMessage `json:"other,omitempty"`
}

// IsZero reports whether nothing is set.
func (c Config) IsZero() bool { return c.Level == "" && c.Normalize == nil && len(c.Other) == 0 }

// over returns c with the fields that it lacks taken from base.
func (c Config) over(base Config) Config {
	merged := Config{Level: cmp.Or(c.Level, base.Level), Normalize: cmp.Or(c.Normalize, base.Normalize), Other: base.Other}
	if len(c.Other) > 0 {
		merged.Other = map[string]json.RawMessage{}
		maps.Copy(merged.Other, base.Other)
		maps.Copy(merged.Other, c.Other)
	}
	return merged
}

// Settings are the config and mode of a subject or of the registry.
type Settings struct {
	Config Config `json:"config,omitzero"`
	Mode   Mode   `json:"mode,omitempty"`
}

// OwnSettings returns what was set for a subject, or for Global.
func (c *Catalog) OwnSettings(subject string) Settings {
	if subject == Global {
		return c.state.Settings
	}
	return c.subjects[subject].Settings
}

// Settings returns what applies to a subject, or to Global, including inherited values and defaults.
func (c *Catalog) Settings(subject string) Settings {
	own, global := c.OwnSettings(subject), c.state.Settings
	if c.open(subject) {
		global.Mode = ReadWrite
	} else if global.Mode == ReadOnlyOverride || c.state.Mirrored {
		own.Mode = global.Mode
	}
	return Settings{Config: own.Config.over(global.Config).over(Config{Level: Backward}), Mode: cmp.Or(own.Mode, global.Mode, ReadWrite)}
}

// SetConfig plans to set the fields that config has.
func SetConfig(c *Catalog, subject string, config Config) ([]Change, error) {
	return ReplaceConfig(c, subject, config.over(c.OwnSettings(subject).Config))
}

// ReplaceConfig plans to set all fields of a config.
func ReplaceConfig(c *Catalog, subject string, config Config) ([]Change, error) {
	if err := c.checkWritable(subject); err != nil {
		return nil, err
	}
	s := c.OwnSettings(subject)
	s.Config = config
	if text, err := json.Marshal(s.Config); err != nil || len(text) > MaxConfigBytes {
		return nil, TooLarge.Errorf("A config must be JSON of at most %d bytes.", MaxConfigBytes)
	}
	return c.withinLimits(c.setSettings(subject, s))
}

// DeleteConfig plans to remove a config, and returns the one that applied.
func DeleteConfig(c *Catalog, subject string) (Config, []Change, error) {
	s := c.OwnSettings(subject)
	if subject != Global && s.Config.IsZero() {
		return Config{}, nil, SubjectNotFound.Errorf("Subject '%s' has no config of its own.", subject)
	}
	if err := c.checkWritable(subject); err != nil {
		return Config{}, nil, err
	}
	return c.Settings(subject).Config, c.setSettings(subject, Settings{Mode: s.Mode}), nil
}

// SetMode plans to set a mode. Unless forced, an import can begin only where no schema is registered.
func SetMode(c *Catalog, subject string, mode Mode, force bool) ([]Change, error) {
	if subject == Global && c.state.Mirrored && mode != Import && !force {
		return nil, modeHeldError()
	}
	if mode == Import && !force && c.Settings(subject).Mode != Import && c.hasVersions(subject) {
		return nil, NotPermitted.Errorf("Cannot import, because schemas are already registered. Add force=true to import beside them.")
	}
	if subject != Global && c.state.LocalAfter != 0 && mode == ReadWrite { // this takes the subject from the mirror
		s := c.subjects[subject]
		s.Mode, s.Local = mode, c.state.LocalAfter
		return c.withinLimits([]Change{c.state.change(), s.change(subject)})
	}
	return c.withinLimits(c.setSettings(subject, Settings{Config: c.OwnSettings(subject).Config, Mode: mode}))
}

// DeleteMode plans to remove a mode, and returns it.
func DeleteMode(c *Catalog, subject string) (Mode, []Change, error) {
	s := c.OwnSettings(subject)
	if subject == Global && c.state.Mirrored {
		return "", nil, modeHeldError()
	}
	if subject != Global && s.Mode == "" {
		return "", nil, SubjectNotFound.Errorf("Subject '%s' has no mode of its own.", subject)
	}
	return cmp.Or(s.Mode, ReadWrite), c.setSettings(subject, Settings{Config: s.Config}), nil
}

func (c *Catalog) setSettings(name string, settings Settings) []Change {
	if name == Global {
		next := state{LastID: c.state.LastID, Settings: settings}
		if settings.Mode == Import {
			next.Mirrored, next.LocalAfter = c.state.Mirrored, c.state.LocalAfter
		}
		return []Change{next.change()}
	}
	return []Change{c.state.change(), subject{Versions: c.subjects[name].Versions, Settings: settings, Local: c.localMark(name)}.change(name)}
}

func (c *Catalog) hasVersions(subject string) bool {
	if subject == Global {
		return len(c.Subjects("", false)) > 0
	}
	_, ok := c.subjects[subject].latest(false)
	return ok
}

func (c *Catalog) checkWritable(subject string) error {
	switch mode := c.Settings(subject).Mode; {
	case mode != ReadOnly && mode != ReadOnlyOverride:
		return nil
	case subject == Global:
		return NotPermitted.Errorf("The registry is in read-only mode. Set the mode to READWRITE first.")
	default:
		return NotPermitted.Errorf("Subject '%s' is in read-only mode (%s). Set the mode to READWRITE first.", subject, mode)
	}
}
