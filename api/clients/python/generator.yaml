generatorName: python
inputSpec: openapi.yaml
outputDir: python/client
globalProperties: {apiDocs: false, apiTests: false, modelDocs: false, modelTests: false}
additionalProperties:
  packageName: chronik
  # A newer node can send error codes and fields that this client does not know.
  enumUnknownDefaultCase: true
  disallowAdditionalPropertiesIfNotPresent: false
