// Adds the component that draws a Mermaid code block, as GitHub does. Only the pages with a diagram load Mermaid.
import { useData } from "vitepress";
import DefaultTheme from "vitepress/theme";
import { h, onMounted, ref, watch } from "vue";

let diagramCount = 0;

const MermaidDiagram = {
  props: ["encodedSource"],
  setup(props) {
    const { isDark } = useData();
    const svg = ref("");
    const draw = async () => {
      const { default: mermaid } = await import("mermaid");
      mermaid.initialize({ startOnLoad: false, theme: isDark.value ? "dark" : "neutral" });
      const source = decodeURIComponent(props.encodedSource);
      svg.value = (await mermaid.render(`diagram-${diagramCount++}`, source)).svg;
    };
    onMounted(() => watch(isDark, draw, { immediate: true }));
    return () => h("div", { class: "diagram", innerHTML: svg.value });
  },
};

export default {
  extends: DefaultTheme,
  enhanceApp: ({ app }) => {
    app.component("MermaidDiagram", MermaidDiagram);
  },
};
