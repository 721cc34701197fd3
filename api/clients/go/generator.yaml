generatorName: go
inputSpec: openapi.yaml
outputDir: go/client
globalProperties: {apiDocs: false, apiTests: false, modelDocs: false, modelTests: false}
additionalProperties:
  packageName: chronik
  withGoMod: false
  enumClassPrefix: true # several enums have the same values
  # A newer node can send error codes and fields that this client does not know.
  enumUnknownDefaultCase: true
  disallowAdditionalPropertiesIfNotPresent: false
