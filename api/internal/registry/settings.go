package registry

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/schema"
)

// Confluent calls the level one way in PUT requests and their responses, and another way elsewhere.
const (
	levelInUpdate = "compatibility"
	levelInConfig = "compatibilityLevel"
)

func getConfig(c *call) error {
	var config schema.Config
	err := c.find(func(catalog *schema.Catalog) error {
		effective := catalog.Settings(c.subject).Config
		if config = catalog.OwnSettings(c.subject).Config; c.inherits() {
			config = effective
		}
		if config.IsZero() {
			return schema.ConfigNotFound.Errorf("Subject '%s' has no config of its own. %s", c.subject, inheritHint)
		}
		config.Level = effective.Level // clients require it
		return nil
	})
	if err != nil {
		return err
	}
	return c.respond(configJSON(config, levelInConfig))
}

// setSubjectConfig lets a producer name the level that its subject inherits, and then stores nothing.
// The KafkaJS client does that after registering, and fails if it is denied.
func setSubjectConfig(c *call) error {
	denial := c.require(auth.AlterConfigs, c.subject)
	if denial == nil {
		return setConfig(c)
	}
	if c.require(auth.Write, c.subject) != nil {
		return denial
	}
	config, err := c.readConfig()
	if err != nil || config.Normalize != nil || len(config.Other) > 0 {
		return denial
	}
	err = c.Schemas.View(func(catalog *schema.Catalog) error {
		if !catalog.OwnSettings(c.subject).Config.IsZero() || config.Level != catalog.Settings(c.subject).Config.Level {
			return denial
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.respond(configJSON(config, levelInUpdate))
}

func setConfig(c *call) error {
	config, err := c.readConfig()
	if err != nil {
		return err
	}
	err = c.Schemas.SetConfig(c.r.Context(), c.subject, config)
	c.audit(err, "set config of %s: %.500s", c.scope(), describeConfig(config))
	if err != nil {
		return err
	}
	return c.respond(configJSON(config, levelInUpdate))
}

func deleteConfig(c *call) error {
	old, err := c.Schemas.DeleteConfig(c.r.Context(), c.subject)
	c.audit(err, "delete config of %s", c.scope())
	if err != nil {
		return err
	}
	return c.respond(configJSON(old, levelInConfig))
}

func (c *call) readConfig() (schema.Config, error) {
	var fields map[string]json.RawMessage
	if err := c.readBody(&fields); err != nil {
		return schema.Config{}, err
	}
	return parseConfig(fields)
}

// parseConfig also accepts a response of getConfig. Null leaves a setting unchanged.
func parseConfig(fields map[string]json.RawMessage) (config schema.Config, err error) {
	config.Other = map[string]json.RawMessage{}
	for _, name := range slices.Sorted(maps.Keys(fields)) { // levelInUpdate comes first, and wins
		value := fields[name]
		text := string(value)
		if text == "null" {
			continue
		}
		_ = json.Unmarshal(value, &text) // what is not a string stays as it was written
		switch name {
		case levelInUpdate, levelInConfig:
			if config.Level == "" {
				config.Level, err = schema.ParseLevel(text)
			}
		case "normalize":
			config.Normalize = new(bool)
			*config.Normalize, err = parseBool(name, text)
		default:
			config.Other[name] = value
		}
		if err != nil {
			return config, err
		}
	}
	return config, nil
}

func configJSON(config schema.Config, levelField string) map[string]any {
	fields := map[string]any{}
	for name, value := range config.Other {
		fields[name] = value
	}
	if config.Level != "" {
		fields[levelField] = config.Level
	}
	if config.Normalize != nil {
		fields["normalize"] = *config.Normalize
	}
	return fields
}

// describeConfig is for the audit log. It omits the values of other settings, because rules can contain secrets.
func describeConfig(config schema.Config) string {
	var parts []string
	if config.Level != "" {
		parts = append(parts, levelInUpdate+"="+string(config.Level))
	}
	if config.Normalize != nil {
		parts = append(parts, fmt.Sprint("normalize=", *config.Normalize))
	}
	for _, name := range slices.Sorted(maps.Keys(config.Other)) {
		parts = append(parts, fmt.Sprintf("%q=(set)", name))
	}
	return strings.Join(parts, " ")
}

type modeJSON struct {
	Mode schema.Mode `json:"mode"`
}

func getMode(c *call) error {
	var mode schema.Mode
	err := c.find(func(catalog *schema.Catalog) error {
		if mode = catalog.OwnSettings(c.subject).Mode; c.inherits() {
			mode = catalog.Settings(c.subject).Mode
		}
		if mode == "" {
			return schema.ModeNotFound.Errorf("Subject '%s' has no mode of its own. %s", c.subject, inheritHint)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.respond(modeJSON{mode})
}

func setMode(c *call) error {
	var body modeJSON
	if err := c.readBody(&body); err != nil {
		return err
	}
	mode, err := schema.ParseMode(string(body.Mode))
	if mode == schema.Import && c.subject != schema.Global { // all subjects share the ids that an import chooses
		err = c.requireAdmin()
	}
	if err != nil {
		return err
	}
	err = c.Schemas.SetMode(c.r.Context(), c.subject, mode, c.query.force)
	c.audit(err, "set mode of %s: %s", c.scope(), mode)
	if err != nil {
		return err
	}
	return c.respond(modeJSON{mode})
}

func deleteMode(c *call) error {
	old, err := c.Schemas.DeleteMode(c.r.Context(), c.subject)
	c.audit(err, "delete mode of %s", c.scope())
	if err != nil {
		return err
	}
	return c.respond(modeJSON{old})
}

const inheritHint = "Add defaultToGlobal=true to get the one that applies."

// inherits reports whether a response includes global settings and defaults.
func (c *call) inherits() bool { return c.subject == schema.Global || c.query.defaultToGlobal }

// scope names the owner of the settings in the audit log.
func (c *call) scope() string {
	if c.subject == schema.Global {
		return "the schema registry"
	}
	return fmt.Sprintf("subject %q", c.subject)
}
