export default {
  build: {
    modulePreload: false,
    license: { fileName: "licenses.txt" },
    // The daemon embeds these files by name.
    rolldownOptions: {
      output: { entryFileNames: "dashboard.js", assetFileNames: "dashboard[extname]" },
    },
  },
};
