package compat

import (
	"testing"

	"github.com/chroniklog/chronik/test/chaos"
)

var chronikBinary chaos.SharedBinary

func TestMain(m *testing.M) {
	m.Run()
	chronikBinary.Remove()
}

func buildChronik(t *testing.T) string {
	t.Helper()
	bin, err := chronikBinary.Path()
	noError(t, err)
	return bin
}
