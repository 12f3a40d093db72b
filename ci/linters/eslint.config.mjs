import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  { files: ["results/report/**"], languageOptions: { sourceType: "script", globals: globals.browser } },
  { ignores: ["results/report/**"], languageOptions: { globals: globals.node } },
];
