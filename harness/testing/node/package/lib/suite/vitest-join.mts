// The first of Vitest's `setupFiles`. Vitest leaves JavaScript in node_modules to Node.js, which would run it only
// once in a worker without isolation. It runs TypeScript again for each test file.

import { joinCurrentFile } from "./vitest-file.js";

await joinCurrentFile();
