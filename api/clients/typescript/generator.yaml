generatorName: typescript-fetch
inputSpec: openapi.yaml
outputDir: typescript/client
globalProperties: {apiDocs: false, apiTests: false, modelDocs: false, modelTests: false}
additionalProperties:
  importFileExtension: .js
  # A newer node can send error codes and fields that this client does not know.
  enumUnknownDefaultCase: true
  disallowAdditionalPropertiesIfNotPresent: false
