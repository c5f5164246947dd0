import { engineSuite } from "../../../contract/engine-suite.ts";
import { createLoadingEngine } from "./loading-engine.ts";

engineSuite("LoadingEngine", createLoadingEngine, 100);
