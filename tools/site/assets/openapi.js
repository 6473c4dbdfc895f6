// Shows the OpenAPI document with Swagger UI.
window.SwaggerUIBundle({
	dom_id: "#openapi",
	spec: window.openapiDocument,
	deepLinking: true,
	supportedSubmitMethods: [], // there is no DoubleDutch server behind the site
	validatorUrl: null, // the validator runs on another host
});

// Swagger UI follows the site's colour scheme.
function applyColorScheme() {
	document.documentElement.classList.toggle("dark-mode", document.body.dataset.mdColorScheme === "slate");
}
new MutationObserver(applyColorScheme).observe(document.body, { attributeFilter: ["data-md-color-scheme"] });
applyColorScheme();
